package mem

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// ErrTimeout is a temporary error for tests to inject.
var ErrTimeout = errors.New("the request to the bucket timed out")

// Driver is a core.BucketDriver that holds each request until its caller decides what happens to
// it. It is not safe for concurrent use.
type Driver struct {
	Store *Store
	// Pending holds the unfinished requests, oldest first.
	Pending []*Request
	// Started, if set, is called with each new request. It must not finish the request.
	Started func(*Request)
}

// Request is a request that has not finished.
type Request struct {
	*core.BucketOp
	driver   *Driver
	finished func(*core.BucketOp)
}

// Start adds a request to Pending.
func (d *Driver) Start(op *core.BucketOp, finished func(*core.BucketOp)) {
	r := &Request{op, d, finished}
	d.Pending = append(d.Pending, r)
	if d.Started != nil {
		d.Started(r)
	}
}

// Succeed runs the request against the store and finishes it.
func (r *Request) Succeed() {
	r.driver.Store.Do(context.Background(), r.BucketOp)
	r.finish()
}

// Fail finishes the request with an error, and leaves the store unchanged.
func (r *Request) Fail(err error) {
	r.BucketResult = core.BucketResult{Err: err}
	r.finish()
}

// Effect returns a function that makes the request's change to the store. Call Effect before Fail,
// and its result at any later time, to simulate a put or delete that takes effect after its timeout.
func (r *Request) Effect() func() {
	store, key := r.driver.Store, r.Key
	switch r.Kind {
	case core.BucketPut:
		object := bytes.Join(r.Data, nil)
		return func() { store.Put(key, object) }
	case core.BucketDelete:
		return func() { store.Delete(key) }
	}
	return func() {}
}

func (r *Request) finish() {
	at := slices.Index(r.driver.Pending, r)
	core.Assert(at >= 0, "a request to the bucket finishes once")
	r.driver.Pending = slices.Delete(r.driver.Pending, at, at+1)
	r.finished(r.BucketOp)
}
