package pulsemq

import "sync/atomic"

// deliverer reports the results of finished batches, in order, on its own goroutine. It passes the
// application's callbacks to another goroutine, so that they cannot block it. The producer's buffer
// bounds its backlog, because messages count against the buffer until they are delivered.
type deliverer struct {
	mailbox[delivery]
	callbacks *sendCallbacks
	sawAsync  atomic.Bool // SendAsync has been called
	ended     endedCalls
}

// delivery is a batch whose results are known, or a marker from Flush.
type delivery struct {
	queue *queue
	batch *batch
	mark  *flush
}

// receiver gets the result of one message.
type receiver struct {
	done     func(Result, error) // nil if nobody wants the result
	call     *callSends          // of the handler that called SendAsync, or nil
	callback bool                // done is the application's code, which may block
	waits    bool                // the sender blocks until it has the result
}

func newDeliverer() *deliverer {
	return &deliverer{mailbox: newMailbox[delivery](), callbacks: newSendCallbacks()}
}

func (d *deliverer) run(p *Producer) {
	go d.callbacks.run(p)
	defer d.callbacks.close()
	d.serve(func(taken []delivery) {
		for _, v := range taken {
			if v.mark != nil {
				d.callbacks.finishAfter(v.mark)
				continue
			}
			d.deliver(p, v.batch)
			for _, f := range v.batch.flushes {
				d.callbacks.finishAfter(f)
			}
			v.queue.delivered(v.batch)
		}
	})
}

// mayDeliverDirectly reports whether a batch's result can skip the deliverer's goroutine: it only wakes
// one Send, runs none of the application's code, and can't overtake the result of a SendAsync.
func (p *Producer) mayDeliverDirectly(b *batch) bool {
	return len(b.done) == 1 && len(b.flushes) == 0 && !p.deliverer.sawAsync.Load() && p.client.config.tracer == nil
}

func (p *Producer) deliverDirectly(b *batch) {
	p.buffer.give(0, 1)
	if results := b.results(); b.done[0].done != nil {
		b.done[0].done(results.at(0, b.times[0]), b.err)
	}
}

func (d *deliverer) deliver(p *Producer, b *batch) {
	direct, unobserved := 0, 0
	for _, to := range b.done {
		if !to.callback {
			direct++
		}
		if to.done == nil && to.call == nil {
			unobserved++
		}
	}
	p.buffer.give(0, int64(direct))
	results, submitted := b.results(), 0
	for i, to := range b.done {
		if to.callback {
			continue
		}
		if to.done == nil {
			if b.err != nil && to.call != nil {
				to.call.fail(p, b.topic(), b.err)
			}
			d.ended.endSend(to.call)
			continue
		}
		d.ended.report()
		d.callbacks.submit(b, &results, submitted, i)
		submitted = i + 1
		d.callbacks.catchUp()
		p.client.config.report(to.done, results.at(i, b.times[i]), b.err)
		to.call.endSend()
	}
	d.ended.report()
	d.callbacks.submit(b, &results, submitted, len(b.done))
	if b.err != nil && unobserved > 0 {
		p.failedUnobserved(b.topic(), unobserved, b.err)
	}
}

// flush counts what a Flush waits for.
type flush struct {
	left atomic.Int64
	done chan struct{} // closed at 0
}

// newFlush starts the count at one. The caller finishes that one after adding everything else.
func newFlush() *flush {
	f := &flush{done: make(chan struct{})}
	f.add()
	return f
}

func (f *flush) add() { f.left.Add(1) }

func (f *flush) finish() {
	if f.left.Add(-1) == 0 {
		close(f.done)
	}
}

func (f *flush) finished() bool { return f.left.Load() == 0 }
