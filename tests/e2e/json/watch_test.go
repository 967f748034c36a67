package json

import (
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumfs.test/e2e/cluster"
)

func integer(v any) int64 {
	n, _ := strconv.ParseInt(fmt.Sprint(v), 10, 64)
	return n
}

// Patroni reads the answer of a watch only if it comes in chunks.
func TestAWatchThatEndsAtOnceIsChunked(t *testing.T) {
	n := one(t)
	for _, request := range []string{`{"create_request":{"key":"YQ==","start_revision":-1}}`, `{}`, `[`} {
		r, err := http.Post(n.ClientURL+"/v3/watch", "application/json", strings.NewReader(request))
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || !slices.Equal(r.TransferEncoding, []string{"chunked"}) {
			t.Errorf("%s: encoded as %v, %v", request, r.TransferEncoding, err)
		}
	}
}

func TestProgressOfAWatchNeverGoesBack(t *testing.T) {
	const puts = 100
	seed, err := strconv.ParseInt(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = time.Now().UnixNano()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewSource(seed))
	n := one(t)
	in, out := io.Pipe()
	defer out.Close()
	go fmt.Fprintf(out, `{"create_request":{"key":"%s","start_revision":1}}`, b64("/w"))
	w := stream(t, n.ClientURL, "watch", in)
	var order cluster.WatchOrder
	order.Create(1)
	answers := 1
	for i := range puts {
		put(t, n.ClientURL, "/w", fmt.Sprint(i))
		for range random.Intn(3) {
			fmt.Fprint(out, `{"progress_request":{}}`)
			answers++
		}
	}
	for events := 0; events < puts || answers > 0; {
		r := w.next()
		a := cluster.WatchAnswer{ID: integer(r["watch_id"]), Revision: integer(r["header"].(object)["revision"]), Created: r["created"] == true}
		list, _ := r["events"].([]any)
		for _, e := range list {
			a.Events = append(a.Events, integer(e.(object)["kv"].(object)["mod_revision"]))
		}
		if events += len(list); len(list) == 0 {
			answers--
		}
		if err := order.Check(a); err != nil {
			t.Fatal(err)
		}
	}
}
