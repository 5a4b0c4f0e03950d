package pulsemq

import "time"

const (
	// paceAhead is the amount of work to prefetch, measured in processing time. It bounds how long
	// a message waits here while another worker may be idle.
	paceAhead = 100 * time.Millisecond

	// paceAfter is the number of messages leased one at a time before prefetching starts. A message
	// that crashes the process then affects few others on each restart.
	paceAfter = 32

	// paceMax and paceBytesMax limit the prefetch.
	paceMax      = 8192
	paceBytesMax = 32 << 20
)

// pace decides how many messages a broker leases to a queue consumer at a time: those in progress
// plus, unless QueuePrefetch is set, as many as it can process in paceAhead. The consumer's lock
// guards it.
type pace struct {
	fixed  int // QueuePrefetch; 0 when there is none
	least  int // the number of messages processed concurrently
	credit int
	seen   int
	// Messages processed during busy, which covers at most the last paceAhead of processing. The
	// weight of older messages is halved repeatedly.
	recent float64
	busy   float64 // nanoseconds
	bytes  float64 // moving average of the message size
}

func newPace(c *queueConfig) pace {
	p := pace{fixed: c.prefetch, least: c.concurrency, credit: c.concurrency}
	if p.fixed > 0 {
		p.credit = p.fixed
	}
	return p
}

// handled records a message's processing time. Credit doubles with each round of fast messages, up
// to the target. The estimate is based on total time, so one message that waited for a CPU among
// thousands of fast ones makes no difference.
func (p *pace) handled(m *QueueMessage, took time.Duration) {
	const weight = 1.0 / 8
	p.seen++
	p.recent++
	if p.busy += float64(took); p.busy > float64(paceAhead) {
		p.recent, p.busy = p.recent/2, p.busy/2
	}
	p.bytes += (float64(len(m.Key)+len(m.Value)) - p.bytes) * weight
	if p.fixed > 0 || p.seen <= paceAfter || m.Last {
		// If the process crashed, prefetched messages on their final attempt would be
		// dead-lettered.
		return
	}
	if want := p.least + p.ahead(); p.credit < want {
		p.credit++
	} else {
		p.credit = want
	}
}

// ahead returns the number of messages processed in paceAhead.
func (p *pace) ahead() int {
	if p.seen == 0 {
		return 0
	}
	return int(min(float64(p.least)*float64(paceAhead)*p.recent/max(p.busy, 1), paceMax,
		paceBytesMax/max(p.bytes, 1)))
}

// calm resets the estimate when handlers have become slower.
func (p *pace) calm() {
	if p.fixed == 0 {
		p.credit, p.recent, p.busy = p.least, 1, float64(paceAhead)
	}
}

// atLeast lets the application hold at least n messages at a time.
func (p *pace) atLeast(n int) {
	if p.least = max(p.least, n); p.fixed == 0 {
		p.credit = max(p.credit, p.least)
	}
}

// rest releases prefetched messages when all handlers have been busy for a while, since other
// workers may be idle. The broker's outstanding credit is not renewed, so the redeliveries that it
// causes soon stop. The caller must hold the lock.
func (q *QueueConsumer) rest(now time.Time) {
	if q.pace.fixed > 0 || q.polls > 0 || q.polled.IsZero() || now.Sub(q.polled) < paceAhead {
		return
	}
	for l := range q.all {
		if len(l.held) > q.pace.least {
			q.pace.calm()
			l.giveBack(func(*QueueMessage) bool { return true })
		}
	}
}
