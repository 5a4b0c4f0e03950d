package remote

import (
	"container/list"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// requestsMax limits a shard's requests in flight. The rest of the bucket's limit is left to readers.
	requestsMax = 64
	// warnInterval is the least time between two of a shard's warnings about failed uploads.
	warnInterval = int64(time.Minute)
)

// requests holds a shard's requests to the bucket. Each session limits its own.
type requests struct {
	queued    list.List // of *request, oldest first
	inFlight  int
	rejected  bool // the bucket has rejected the first one; another turn follows when a request finishes
	warned    bool
	warnAfter int64 // monotonic
}

// request is a request that is repeated until it succeeds or its session ends. It is queued, in
// flight, or waiting for its timer.
type request struct {
	core.BucketOp
	session *session
	// done is called when the request has succeeded, or has found no object to get.
	done func(*core.BucketOp)
	// release, if set, is called exactly once, when the driver no longer uses Data.
	release func()

	queued   *list.Element
	inFlight bool
	failures int
	retry    timer
}

// send queues a request.
func (s *session) send(r *request) {
	r.session, r.Handler, r.retry.expire = s, r.finished, r.enqueue
	s.requests = append(s.requests, r)
	r.enqueue()
}

func (r *request) enqueue() { r.queued = r.session.shared.requests.queued.PushBack(r) }

// maySubmit reports whether a queued request may start. Nothing starts while the node can't see its
// cluster in the bucket, or while the cluster is fenced. The exception is a session's first check: an
// old copy must fence its partitions before their logs grow past the original's restore points.
func (s *Shard) maySubmit() bool {
	if s.requests.queued.Len() == 0 || s.requests.inFlight >= requestsMax {
		return false
	}
	r := s.requests.queued.Front().Value.(*request)
	return s.BucketUsable() || s.RemoteMode() == port.RemoteFenced && r.Kind == core.BucketList && !r.session.checked
}

func (s *Shard) submitRequests() {
	q := &s.requests
	for q.rejected = false; s.maySubmit(); {
		r := q.queued.Front().Value.(*request)
		if q.rejected = !s.Ports.Bucket.Submit(&r.BucketOp); q.rejected {
			return
		}
		q.queued.Remove(r.queued)
		r.queued, r.inFlight = nil, true
		q.inFlight++
		s.Ports.RemoteStatus.Used.Store(true)
	}
}

func (r *request) finished(op *core.BucketOp) {
	s := r.session
	r.inFlight = false
	s.shared.requests.inFlight--
	switch {
	case s.ended:
		r.cancel()
	case op.Err == nil || op.Kind == core.BucketGet && errors.Is(op.Err, core.ErrObjectMissing):
		if s.requests = slices.DeleteFunc(s.requests, func(o *request) bool { return o == r }); r.failures > 0 {
			s.lastError = nil
		}
		r.cancel()
		r.done(op)
		s.wake()
	default:
		r.failures++
		s.reportFailure(op.Err)
		s.shared.setTimer(&r.retry, s.retryTime(r.failures))
	}
}

// cancel releases a request. If the driver still has the request, finished does that later.
func (r *request) cancel() {
	if r.inFlight {
		return
	}
	shared := r.session.shared
	if r.queued != nil {
		shared.requests.queued.Remove(r.queued)
	}
	if shared.setTimer(&r.retry, never); r.release != nil {
		r.release()
	}
}

// retryTime returns when to try again after a number of failures in a row. The delay doubles, and
// half of it is random.
func (s *session) retryTime(failures int) int64 {
	o := s.shared.options()
	delay := int64(min(o.BackoffMin<<min(failures-1, 20), o.BackoffMax))
	return s.Shard.Now + delay - int64(s.Shard.Ports.Nonce()%uint64(delay/2+1))
}

// reportFailure records an error for the partition's status. It logs only a few of a shard's errors,
// because an outage fails the requests of all partitions.
func (s *session) reportFailure(err error) {
	s.lastError = err
	if q, now := &s.shared.requests, s.Shard.Now; !q.warned || now >= q.warnAfter {
		q.warned, q.warnAfter = true, now+warnInterval
		s.Shard.Ports.Log.Warn("cannot update a tiered partition in the bucket; will retry",
			s.logAttrs("error", err)...)
	}
}

// list lists the keys with a prefix. It calls each with every page of keys, and each continues the
// listing by calling next. After the last page, next calls done.
func (s *session) list(prefix, after string, each func(keys []core.BucketKey, next func()), done func()) {
	op := core.BucketOp{Kind: core.BucketList, Key: prefix, After: after, Limit: s.shared.options().ListKeys}
	s.send(&request{BucketOp: op, done: func(op *core.BucketOp) {
		if !op.More || len(op.Keys) == 0 {
			each(op.Keys, done)
			return
		}
		last := op.Keys[len(op.Keys)-1].Key
		each(op.Keys, func() { s.list(prefix, last, each, done) })
	}})
}

// delete deletes keys, a few at a time, and then calls done.
func (s *session) delete(keys []string, done func()) {
	port.DeleteKeys(func(op *core.BucketOp, next func()) {
		s.send(&request{BucketOp: *op, done: func(*core.BucketOp) { next() }})
	}, keys, done)
}
