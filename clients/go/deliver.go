package pulsemq

import "sync"

// deliverer runs a producer's callbacks in order on its own goroutine, so a slow callback delays
// other callbacks but not the connection. The producer's buffer bounds its backlog, because the
// buffer's message count drops only when the callbacks are about to run.
type deliverer struct {
	mu      sync.Mutex
	waiting []delivery
	closing bool
	wake    chan struct{}
	done    chan struct{} // when it has ended
}

// delivery is a batch whose results are known, or a marker from Flush.
type delivery struct {
	queue *queue
	batch *batch
	mark  *flush
}

func newDeliverer() *deliverer {
	return &deliverer{wake: make(chan struct{}, 1), done: make(chan struct{})}
}

func (d *deliverer) push(v delivery) {
	d.mu.Lock()
	d.waiting = append(d.waiting, v)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// close stops the deliverer after all pending results have been delivered.
func (d *deliverer) close() {
	d.mu.Lock()
	d.closing = true
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

func (d *deliverer) run(p *Producer) {
	defer close(d.done)
	var taken []delivery
	for {
		d.mu.Lock()
		taken, d.waiting = d.waiting, taken[:0]
		closing := d.closing
		d.mu.Unlock()
		if len(taken) == 0 {
			if closing {
				return
			}
			<-d.wake
			continue
		}
		for i, v := range taken {
			taken[i] = delivery{}
			if v.mark != nil {
				v.mark.finish()
				continue
			}
			p.buffer.give(0, int64(v.batch.count()))
			v.batch.give(&p.client.config)
			for _, f := range v.batch.flushes {
				f.finish()
			}
			v.queue.delivered(v.batch)
		}
	}
}

// flush counts what a Flush waits for.
type flush struct {
	mu   sync.Mutex
	left int
	done chan struct{} // closed at 0
}

// newFlush starts the count at one. The caller finishes that one after adding everything else.
func newFlush() *flush { return &flush{left: 1, done: make(chan struct{})} }

func (f *flush) add() {
	f.mu.Lock()
	f.left++
	f.mu.Unlock()
}

func (f *flush) finish() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.left--; f.left == 0 {
		close(f.done)
	}
}
