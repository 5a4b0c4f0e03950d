package bucket

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Driver is the core.BucketDriver of a node. Each request has its own goroutine, so one that hangs
// delays nothing else. The shards limit how many there are.
type Driver struct {
	store              Store
	uploads, downloads pacer

	ctx      context.Context
	cancel   context.CancelFunc
	requests sync.WaitGroup

	mu    sync.Mutex
	stats Stats
}

// Stats counts a node's requests. It is indexed by core.BucketOpKind, so element 0 is unused.
type Stats [core.BucketDelete + 1]struct {
	Requests, Errors, Bytes uint64
	// Seconds is the total duration of the requests, without waits for the rate limits.
	Seconds float64
}

// NewDriver returns a driver that applies the configuration's rate limits.
func NewDriver(store Store, remote *core.RemoteConfig) *Driver {
	d := &Driver{store: store, uploads: pacer{rate: remote.CopyRate}, downloads: pacer{rate: remote.FetchRate}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Start runs the request in the background.
func (d *Driver) Start(op *core.BucketOp, finished func(*core.BucketOp)) {
	var wait time.Duration
	switch op.Kind {
	case core.BucketPut:
		wait = d.uploads.reserve(time.Now(), op.DataBytes())
	case core.BucketGet:
		wait = d.downloads.reserve(time.Now(), op.DataBytes())
	}
	d.requests.Go(func() {
		if wait > 0 {
			core.Sleep(d.ctx, wait)
		}
		began := time.Now()
		d.store.Do(d.ctx, op)
		d.count(op, time.Since(began))
		finished(op)
	})
}

func (d *Driver) count(op *core.BucketOp, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.stats[op.Kind]
	s.Requests++
	s.Seconds += took.Seconds()
	switch {
	case op.Err != nil && !errors.Is(op.Err, context.Canceled):
		s.Errors++
	case op.Err == nil && op.Kind == core.BucketPut:
		s.Bytes += uint64(op.DataBytes())
	default:
		s.Bytes += uint64(op.Bytes)
	}
}

// Stats returns the counts so far. Any goroutine may call it.
func (d *Driver) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stats
}

// Close cancels the requests in flight and waits until they have finished. The shards must have
// stopped.
func (d *Driver) Close() {
	d.cancel()
	d.requests.Wait()
}
