package pulsemq

import (
	"sync"
	"sync/atomic"
	"time"
)

// callbackPatience is how long a callback can run before it counts as blocked. Earlier callbacks
// have normally all run when Send returns, but Send does not wait for one that is blocked.
const callbackPatience = time.Second

// callbackRunMax is the most records in a callbackRun. They leave the producer's buffer together.
const callbackRunMax = 256

// sendCallbacks runs a producer's SendAsync callbacks in order, on a goroutine that does nothing else.
// A message counts against the producer's buffer until this goroutine takes its callback, which
// bounds the backlog.
type sendCallbacks struct {
	mailbox[*callbackRun]
	returned atomic.Int64 // how many callbacks have returned
	ended    endedCalls   // saves an allocation for each handler call

	// Only the deliverer's goroutine uses these.
	submitted int64
	overdue   *flush // a marker that is queued after a blocked callback, or nil
}

// callbackRun holds the callbacks of adjacent records in a batch, or a marker that is finished when its turn comes.
// It has its own copy of the records' details, so that a blocked callback keeps no payloads in memory.
type callbackRun struct {
	results batchResults
	base    int        // the position of the first record in its batch
	done    []receiver // some may have no callback
	times   []int64
	calls   int64 // the number of callbacks
	mark    *flush
}

var callbackRuns = sync.Pool{New: func() any { return new(callbackRun) }}

func (r *callbackRun) recycle() {
	clear(r.done)
	*r = callbackRun{done: r.done[:0], times: r.times[:0]}
	callbackRuns.Put(r)
}

func newSendCallbacks() *sendCallbacks { return &sendCallbacks{mailbox: newMailbox[*callbackRun]()} }

// submit queues the callbacks of a batch's records in [base, next).
func (c *sendCallbacks) submit(b *batch, results *batchResults, base, next int) {
	for ; base < next; base += callbackRunMax {
		c.submitRun(b, results, base, min(base+callbackRunMax, next))
	}
}

func (c *sendCallbacks) submitRun(b *batch, results *batchResults, base, next int) {
	var calls int64
	for _, to := range b.done[base:next] {
		if to.callback {
			calls++
		}
	}
	if calls == 0 {
		return
	}
	run := callbackRuns.Get().(*callbackRun)
	run.results, run.base, run.calls = *results, base, calls
	run.done = append(run.done, b.done[base:next]...)
	run.times = append(run.times, b.times[base:next]...)
	c.submitted += calls
	c.push(run)
}

// finishAfter finishes f once the submitted callbacks have run.
func (c *sendCallbacks) finishAfter(f *flush) {
	run := callbackRuns.Get().(*callbackRun)
	run.mark = f
	c.push(run)
}

// catchUp waits for the submitted callbacks, unless one of them blocks. In that case, it does not
// wait again until they have run.
func (c *sendCallbacks) catchUp() {
	if c.returned.Load() == c.submitted || c.overdue != nil && !c.overdue.finished() {
		return
	}
	mark := newFlush()
	c.finishAfter(mark)
	for {
		before := c.returned.Load()
		select {
		case <-mark.done:
			return
		case <-time.After(callbackPatience):
		}
		if c.returned.Load() == before {
			c.overdue = mark
			return
		}
	}
}

func (c *sendCallbacks) run(p *Producer) {
	c.serve(func(runs []*callbackRun) {
		for _, run := range runs {
			c.call(p, run)
			run.recycle()
		}
	})
}

func (c *sendCallbacks) call(p *Producer, run *callbackRun) {
	if run.mark != nil {
		run.mark.finish()
		return
	}
	p.buffer.give(0, run.calls)
	for i, to := range run.done {
		if to.callback {
			p.client.config.report(to.done, run.results.at(run.base+i, run.times[i]), run.results.err)
			if to.call.countDown() { // at once, because the next callback may block
				c.ended = append(c.ended, to.call)
				c.ended.report()
			}
			c.returned.Add(1)
		}
	}
}
