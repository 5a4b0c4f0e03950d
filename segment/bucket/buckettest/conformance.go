// Package buckettest checks that a bucket.Store behaves as shards expect.
package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
)

// Conformance runs the tests, except for those that are named. open must return an empty bucket each time.
func Conformance(t *testing.T, open func(*testing.T) bucket.Store, except ...string) {
	for _, test := range []struct {
		name string
		run  func(client)
	}{
		{"Ranges", ranges}, {"LargeObject", largeObject}, {"Missing", missing}, {"Lists", lists},
		{"ShallowLists", shallowLists}, {"LongList", longList}, {"Concurrent", concurrent}, {"Check", check},
	} {
		if !slices.Contains(except, test.name) {
			t.Run(test.name, func(t *testing.T) { test.run(client{t, open(t)}) })
		}
	}
}

type client struct {
	*testing.T
	store bucket.Store
}

func (c client) try(op core.BucketOp) *core.BucketOp {
	c.store.Do(context.Background(), &op)
	return &op
}

func (c client) do(op core.BucketOp) *core.BucketOp {
	c.Helper()
	done := c.try(op)
	if done.Err != nil {
		c.Fatal(done.Err)
	}
	return done
}

func (c client) put(keys ...string) {
	c.Helper()
	for _, key := range keys {
		c.do(core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{[]byte(key)}})
	}
}

// expectList reads a list to its end, page by page.
func (c client) expectList(op core.BucketOp, want ...string) {
	c.Helper()
	var keys []string
	op.Kind = core.BucketList
	for page, more := op, true; more; {
		result := c.do(page)
		if more = result.More; op.Limit > 0 && len(result.Keys) > op.Limit || more && len(result.Keys) == 0 {
			c.Fatalf("a page has %d keys with a limit of %d", len(result.Keys), op.Limit)
		}
		for _, entry := range result.Keys {
			if keys, page.After = append(keys, entry.Key), entry.Key; !op.Shallow && entry.Size != int64(len(entry.Key)) {
				c.Errorf("%s is listed with %d bytes, want %d", entry.Key, entry.Size, len(entry.Key))
			}
		}
	}
	if !slices.Equal(keys, want) {
		c.Errorf("listing %q after %q in pages of %d returned %q, want %q", op.Key, op.After, op.Limit, keys, want)
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b) // never fails
	return b
}

func ranges(c client) {
	body := random(10_000)
	for range 2 { // a retry writes the same key again
		c.do(core.BucketOp{Kind: core.BucketPut, Key: "c/object", Data: [][]byte{body[:7], nil, body[7:]}})
	}
	for _, r := range []struct{ position, bytes int }{
		{0, 0}, {0, 1}, {0, 10_000}, {0, 20_000}, {1, 4096}, {9_999, 1}, {9_000, 5_000}, {10_000, 10}, {50_000, 10},
	} {
		got := make([]byte, r.bytes)
		op := c.do(core.BucketOp{Kind: core.BucketGet, Key: "c/object", Position: int64(r.position),
			Data: [][]byte{got[:r.bytes/3], got[r.bytes/3:]}})
		want := body[min(r.position, len(body)):min(r.position+r.bytes, len(body))]
		if !bytes.Equal(got[:op.Bytes], want) || op.Size != int64(len(body)) {
			c.Errorf("%+v: read %d bytes of %d, want %d matching bytes of %d", r, op.Bytes, op.Size, len(want), len(body))
		}
	}
}

func largeObject(c client) {
	body, got := random(17<<20), make([]byte, 17<<20)
	c.do(core.BucketOp{Kind: core.BucketPut, Key: "c/large", Data: slices.Collect(slices.Chunk(body, 2<<20))})
	c.do(core.BucketOp{Kind: core.BucketGet, Key: "c/large", Data: slices.Collect(slices.Chunk(got, 1<<20))})
	if !bytes.Equal(got, body) {
		c.Error("the object has changed")
	}
}

func missing(c client) {
	c.put("c/p/deleted", "c/p/kept")
	for range 2 {
		c.do(core.BucketOp{Kind: core.BucketDelete, Key: "c/p/deleted"})
	}
	for _, key := range []string{"c/p/deleted", "c/p/never", "other/never"} {
		if err := c.try(core.BucketOp{Kind: core.BucketGet, Key: key, Data: [][]byte{{0}}}).Err; !errors.Is(err, core.ErrObjectMissing) {
			c.Errorf("reading %s: got %v, want a missing object", key, err)
		}
	}
	c.expectList(core.BucketOp{}, "c/p/kept")
	c.expectList(core.BucketOp{Key: "other/"})
}

// nested has the shape of a cluster's keys, in ascending order.
var nested = []string{"c/metadata/01-a", "c/partitions/01/data/01-a", "c/partitions/01/data/02-a",
	"c/partitions/01/point/01-a", "c/partitions/02/data/01-a", "c/partitions/10/point/01-a", "d/metadata/01-a"}

func lists(c client) {
	c.put(nested...)
	for limit := range 4 {
		c.expectList(core.BucketOp{Limit: limit}, nested...)
		c.expectList(core.BucketOp{Key: "c/partitions/01/data/", Limit: limit}, nested[1:3]...)
		for i, after := range nested[:6] {
			c.expectList(core.BucketOp{Key: "c/", After: after, Limit: limit}, nested[i+1:6]...)
		}
		c.expectList(core.BucketOp{Key: "c/partitions/01/data/", After: "c/partitions/01/data/01-z", Limit: limit}, nested[2])
	}
}

func shallowLists(c client) {
	c.put(nested...)
	for limit := range 3 {
		c.expectList(core.BucketOp{Shallow: true, Limit: limit}, "c/", "d/")
		c.expectList(core.BucketOp{Shallow: true, Key: "c/partitions/", Limit: limit},
			"c/partitions/01/", "c/partitions/02/", "c/partitions/10/")
		c.expectList(core.BucketOp{Shallow: true, Key: "c/metadata/", Limit: limit}, nested[0])
	}
}

func longList(c client) {
	if testing.Short() {
		c.Skip("it writes more than a thousand objects")
	}
	var keys []string
	for i := range core.BucketListMax + 5 {
		keys = append(keys, fmt.Sprintf("c/data/%020d", i))
	}
	c.put(keys...)
	c.expectList(core.BucketOp{Key: "c/data/"}, keys...)
}

// concurrent puts keys into a directory while deletes keep leaving it empty.
func concurrent(c client) {
	var writers sync.WaitGroup
	for writer := range 4 {
		writers.Go(func() {
			key := fmt.Sprintf("c/data/%d", writer)
			for range 10 {
				got := make([]byte, 100)
				put := c.try(core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{[]byte(key)}})
				get := c.try(core.BucketOp{Kind: core.BucketGet, Key: key, Data: [][]byte{got}})
				remove := c.try(core.BucketOp{Kind: core.BucketDelete, Key: key})
				if err := errors.Join(put.Err, get.Err, remove.Err); err != nil || string(got[:get.Bytes]) != key {
					c.Errorf("read %q from %s: %v", got[:get.Bytes], key, err)
				}
			}
		})
	}
	writers.Wait()
	c.expectList(core.BucketOp{})
}

func check(c client) {
	results := bucket.Check(context.Background(), c.store)
	if last := results[len(results)-1]; last.Name != "delete" || last.Err != nil {
		c.Errorf("%s: %v", last.Name, last.Err)
	}
	c.expectList(core.BucketOp{})
}
