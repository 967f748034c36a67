package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"quorumfs.test/e2e/cluster"
)

// So many keys of the bucket "key" fit into a branch page, and so many values of 1,000 bytes into a leaf.
const childrenPerBranch, rowsPerLeaf = 123, 3

// deleteAll removes the rows of the bucket "key" from a copy of the backup, as compactions of etcd do, in transactions of the given
// size. It runs bbolt's consistency check before each transaction and at the end, and returns the number of rows.
func deleteAll(t *testing.T, backup []byte, newestFirst bool, perTransaction int) (rows int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, backup[:len(backup)-32], 0o600); err != nil { // without the digest
		t.Fatal(err)
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for before := -1; rows != before; {
		before = rows
		err := db.Update(func(tx *bolt.Tx) error {
			for err := range tx.Check() {
				t.Errorf("after %d deletions: %v", rows, err)
			}
			b := tx.Bucket([]byte("key"))
			var keys [][]byte
			c := b.Cursor()
			first, next := c.First, c.Next
			if newestFirst {
				first, next = c.Last, c.Prev
			}
			for k, _ := first(); k != nil && len(keys) < perTransaction; k, _ = next() {
				keys = append(keys, k)
			}
			for _, k := range keys {
				if err := b.Delete(k); err != nil {
					return err
				}
			}
			rows += len(keys)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return rows
}

// TestBboltDeletesFromBackupsOfManySizes saves backups around each size at which a branch page becomes full.
func TestBboltDeletesFromBackupsOfManySizes(t *testing.T) {
	c := cluster.Start(t, cluster.Options{})
	client, path := dial(t, c.Nodes[0].Endpoint()).client, filepath.Join(c.Dir, "backup")
	for leaves := 1; leaves <= 2*childrenPerBranch+3; leaves++ {
		for range rowsPerLeaf {
			if _, err := client.Put(context.Background(), "k", strings.Repeat("v", 1000)); err != nil {
				t.Fatal(err)
			}
		}
		if (leaves+3)%childrenPerBranch > 6 && os.Getenv("QUORUMFS_SOAK") == "" {
			continue
		}
		t.Run(fmt.Sprint(leaves), func(t *testing.T) {
			defer os.Remove(path)
			c.Nodes[0].MustCtl("snapshot", "save", path, "--format", "etcd")
			backup, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, newestFirst := range []bool{true, false} {
				for _, perTransaction := range []int{2, 50} {
					if rows := deleteAll(t, backup, newestFirst, perTransaction); rows != leaves*rowsPerLeaf {
						t.Errorf("the backup has %d rows", rows)
					}
				}
			}
		})
	}
}
