package metadata

import (
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// resubmitInterval is the pause before a job offers work to a full queue again.
const resubmitInterval = 10 * time.Millisecond

// bucketJob is a chain of steps that use the bucket. The first error ends it. No step of a job that
// has ended is continued.
type bucketJob struct {
	shard *port.Shard
	// failed is called with the error that has ended the job.
	failed func(error)
	// mayDelete is called right before each delete request. If it returns an error, the job fails.
	mayDelete func() error

	ended  bool
	unsent []func() bool // submissions that found their queue full
	timer  port.Timer
}

// cancel ends the job. Its requests in flight finish unnoticed.
func (j *bucketJob) cancel() {
	j.ended, j.unsent = true, nil
	j.shard.Wheel.Disarm(&j.timer)
}

func (j *bucketJob) fail(err error) {
	if !j.ended {
		j.cancel()
		j.failed(err)
	}
}

// submit calls offer, now and after each pause, until it returns true.
func (j *bucketJob) submit(offer func() bool) {
	if !j.ended && !offer() {
		j.unsent = append(j.unsent, offer)
		j.shard.Wheel.Arm(&j.timer, j, j.shard.Now+int64(resubmitInterval))
	}
}

// Expire repeats the submissions that found their queue full.
func (j *bucketJob) Expire() {
	unsent := j.unsent
	j.unsent = nil
	for _, offer := range unsent {
		j.submit(offer)
	}
}

// work calls run on a worker, and then next.
func (j *bucketJob) work(run, next func()) {
	w := &workerStep{job: j, run: run, next: next}
	j.submit(func() bool { return j.shard.Ports.Workers.Submit(w) })
}

type workerStep struct {
	job       *bucketJob
	run, next func()
}

func (w *workerStep) Run() { w.run() }

func (w *workerStep) Done() {
	if !w.job.ended {
		w.next()
	}
}

// request sends a request, and calls next if it succeeds.
func (j *bucketJob) request(op *core.BucketOp, next func()) {
	op.Handler = func(op *core.BucketOp) {
		if op.Err != nil {
			j.fail(op.Err)
		} else if !j.ended {
			next()
		}
	}
	j.submit(func() bool {
		if op.Kind == core.BucketDelete {
			if err := j.mayDelete(); err != nil {
				j.fail(err)
				return true
			}
		}
		return j.shard.Ports.Bucket.Submit(op)
	})
}

// list passes the keys under a prefix to page, one page at a time. page calls its second argument
// when it is ready for the next page, and list calls done after the last one.
func (j *bucketJob) list(prefix string, shallow bool, page func(keys []core.BucketKey, next func()), done func()) {
	var from func(after string)
	from = func(after string) {
		op := &core.BucketOp{Kind: core.BucketList, Key: prefix, After: after, Shallow: shallow}
		j.request(op, func() {
			keys, last := make([]core.BucketKey, 0, len(op.Keys)), after
			for _, k := range op.Keys {
				if strings.HasPrefix(k.Key, prefix) && k.Key > after {
					keys, last = append(keys, k), max(last, k.Key)
				}
			}
			switch {
			case !op.More:
				page(keys, done)
			case last == after:
				j.fail(fmt.Errorf("the bucket's list of %s does not advance; run pulsemq remote check", prefix))
			default:
				page(keys, func() { from(last) })
			}
		})
	}
	from("")
}

// deleteAll deletes the keys, a few at a time, and then calls done.
func (j *bucketJob) deleteAll(keys []string, done func()) { port.DeleteKeys(j.request, keys, done) }
