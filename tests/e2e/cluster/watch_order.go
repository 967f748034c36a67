package cluster

import "fmt"

// WatchAnswer is what the order of a watch stream depends on, of one WatchResponse in any encoding.
type WatchAnswer struct {
	ID, Revision                int64 // Revision is the header's.
	Created, Canceled, Fragment bool
	Events                      []int64 // their revisions
}

// IsProgress reports whether the answer is a progress notice, for one watch or with ID -1 for all.
func (a WatchAnswer) IsProgress() bool { return !a.Created && !a.Canceled && len(a.Events) == 0 }

// WatchOrder checks that a client can resume each watch of one stream behind the last revision that it was told: events and
// progress never go back, and no event follows a progress notice that covers it.
type WatchOrder struct {
	starts []int64         // of create requests that are not answered yet
	at     map[int64]int64 // for each watch, the revision up to which it is complete
}

// Create notes a create request with its start revision.
func (o *WatchOrder) Create(start int64) { o.starts = append(o.starts, start) }

// Watches is the number of watches that were created and have not ended.
func (o *WatchOrder) Watches() int { return len(o.at) }

// Check takes the next answer of the stream.
func (o *WatchOrder) Check(a WatchAnswer) error {
	switch {
	case a.Created:
		if len(o.starts) == 0 {
			return fmt.Errorf("watch %d was created without a request", a.ID)
		}
		at := o.starts[0] - 1
		if o.starts = o.starts[1:]; at == -1 {
			at = a.Revision
		}
		if o.at == nil {
			o.at = map[int64]int64{}
		}
		if !a.Canceled {
			o.at[a.ID] = at
		}
	case a.Canceled:
		delete(o.at, a.ID)
	case a.IsProgress() && a.ID == -1:
		for id := range o.at {
			if err := o.progress(id, a.Revision); err != nil {
				return err
			}
		}
	case a.IsProgress():
		return o.progress(a.ID, a.Revision)
	default:
		least := o.at[a.ID] + 1
		for _, revision := range a.Events {
			if revision < least {
				return fmt.Errorf("watch %d got an event of revision %d when it expected at least %d", a.ID, revision, least)
			}
			least = revision
		}
		if o.at[a.ID] = least; a.Fragment {
			o.at[a.ID]--
		}
	}
	return nil
}

func (o *WatchOrder) progress(id, revision int64) error {
	if revision < o.at[id] {
		return fmt.Errorf("watch %d was at revision %d, and then got progress at revision %d", id, o.at[id], revision)
	}
	o.at[id] = revision
	return nil
}
