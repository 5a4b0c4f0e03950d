package pulsemq

import (
	"sync/atomic"
	"time"
)

// callbackPatience is how long a callback can run before it counts as blocked. Earlier callbacks
// have normally all run when Send returns, but Send does not wait for one that is blocked.
const callbackPatience = time.Second

// sendCallbacks runs a producer's SendAsync callbacks in order, on a goroutine that does nothing else.
// A message counts against the producer's buffer until this goroutine takes its callback, which
// bounds the backlog.
type sendCallbacks struct {
	mailbox[callback]
	returned atomic.Int64 // how many callbacks have returned

	// Only the deliverer's goroutine uses these.
	gathered  []callback
	submitted int64
	overdue   *flush // a marker that is queued after a blocked callback, or nil
}

// callback is a call to make, or a marker that is finished when its turn comes.
type callback struct {
	done   func(Result, error)
	result Result
	err    error
	mark   *flush
}

func newSendCallbacks() *sendCallbacks { return &sendCallbacks{mailbox: newMailbox[callback]()} }

// gather adds a call to the next submit.
func (c *sendCallbacks) gather(done func(Result, error), r Result, err error) {
	c.gathered = append(c.gathered, callback{done: done, result: r, err: err})
	if len(c.gathered) == mailboxChunk {
		c.submit()
	}
}

func (c *sendCallbacks) submit() {
	if len(c.gathered) > 0 {
		c.submitted += int64(len(c.gathered))
		c.push(c.gathered...)
		clear(c.gathered)
		c.gathered = c.gathered[:0]
	}
}

// finishAfter finishes f once the submitted callbacks have run.
func (c *sendCallbacks) finishAfter(f *flush) { c.push(callback{mark: f}) }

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
	c.serve(func(calls []callback) {
		var n int64
		for i := range calls {
			if calls[i].mark == nil {
				n++
			}
		}
		p.buffer.give(0, n)
		for i := range calls {
			if call := &calls[i]; call.mark != nil {
				call.mark.finish()
			} else {
				p.client.config.report(call.done, call.result, call.err)
				c.returned.Add(1)
			}
		}
	})
}
