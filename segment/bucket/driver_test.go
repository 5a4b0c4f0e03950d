package bucket

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
)

func put(key string, bytes int) *core.BucketOp {
	return &core.BucketOp{Kind: core.BucketPut, Key: key, Data: [][]byte{make([]byte, bytes)}}
}

func TestRateLimitDelaysOnlyLargeRequestsInItsDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDriver(&mem.Store{}, &core.RemoteConfig{CopyRate: core.MiB, FetchRate: core.SizeUnlimited})
		defer d.Close()
		began := time.Now()
		get := &core.BucketOp{Kind: core.BucketGet, Key: "missing", Data: [][]byte{make([]byte, 1<<20)}}
		for i, op := range []*core.BucketOp{put("a", 2<<20), put("b", 1<<20), put("c", 0), put("d", 1<<20), get} {
			want := []time.Duration{0, 2, 0, 3, 0}[i] * time.Second
			d.Start(op, func(op *core.BucketOp) {
				if got := time.Since(began); got != want {
					t.Errorf("%s %s finished after %v, want %v", op.Kind, op.Key, got, want)
				}
			})
		}
		time.Sleep(time.Minute)
		stats := d.Stats()
		if s := stats[core.BucketPut]; s.Requests != 4 || s.Bytes != 4<<20 || s.Errors != 0 {
			t.Errorf("puts: %+v", s)
		}
		if s := stats[core.BucketGet]; s.Requests != 1 || s.Bytes != 0 || s.Errors != 1 {
			t.Errorf("gets: %+v", s)
		}
	})
}

type storeFunc func(context.Context, *core.BucketOp)

func (f storeFunc) Do(ctx context.Context, op *core.BucketOp) { f(ctx, op) }

func TestCloseFinishesHungAndWaitingRequests(t *testing.T) {
	d := NewDriver(storeFunc(func(ctx context.Context, op *core.BucketOp) {
		<-ctx.Done()
		op.Err = ctx.Err()
	}), &core.RemoteConfig{CopyRate: 1})
	errs := make(chan error, 2)
	for range 2 {
		d.Start(put("a", 1<<20), func(op *core.BucketOp) { errs <- op.Err })
	}
	d.Close()
	if len(errs) != 2 || !errors.Is(<-errs, context.Canceled) {
		t.Error("Close returned before the requests were canceled")
	}
}

func TestCheckFindsAnIncompleteListAndCleansUp(t *testing.T) {
	var store mem.Store
	results := Check(context.Background(), storeFunc(func(ctx context.Context, op *core.BucketOp) {
		store.Do(ctx, op)
		op.More = false
	}))
	if last := results[len(results)-1]; last.Name != "list" || last.Err == nil ||
		!strings.Contains(last.Err.Error(), "unsafe") {
		t.Errorf("the last step is %+v, want a failed list", last)
	}
	if keys := store.Keys(""); len(keys) > 0 {
		t.Errorf("it left %q", keys)
	}
}

// ignoresChecksums is a store that accepts an object with a wrong checksum.
type ignoresChecksums struct{ storeFunc }

func (s ignoresChecksums) CheckChecksums(ctx context.Context, key string) error {
	s.Do(ctx, put(key, 1))
	return errors.New("the object was stored")
}

func TestCheckWritesEachKeyOnceAndDeletesTheCorruptObject(t *testing.T) {
	var store mem.Store
	results := Check(context.Background(), ignoresChecksums{func(ctx context.Context, op *core.BucketOp) {
		if op.Kind == core.BucketPut && len(store.Keys(op.Key)) > 0 {
			t.Errorf("it overwrote %s", op.Key)
		}
		store.Do(ctx, op)
	}})
	if last := results[len(results)-1]; last.Name != "checksum" || last.Err == nil {
		t.Errorf("the last step is %+v, want a failed checksum", last)
	}
	if keys := store.Keys(""); len(keys) > 0 {
		t.Errorf("it left %q", keys)
	}
}
