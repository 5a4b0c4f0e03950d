package pulsemq

import (
	"cmp"
	"slices"
	"time"
)

const (
	// paceAhead is how long a prefetched job may wait here while another worker may be idle.
	paceAhead = 100 * time.Millisecond

	// paceAfter is the number of jobs that a worker near its broker finishes before it prefetches. A job
	// that crashes the process then affects few others on each restart.
	paceAfter = 32

	// paceGrowth bounds the prefetch as a multiple of the recent jobs before the latest one.
	paceGrowth = 8

	// paceMax and paceBytesMax limit the prefetch.
	paceMax      = 8192
	paceBytesMax = 32 << 20
)

// pace decides how many jobs a broker leases to a worker at a time: those in progress plus, unless
// QueuePrefetch is set, a prefetch. See "Prefetch" in docs/protocol/behaviour.md. The consumer's lock guards it.
type pace struct {
	fixed  int // QueuePrefetch; 0 when there is none
	least  int // the number of messages processed concurrently
	credit int

	fastest   map[uint32]time.Duration // each broker's shortest round trip
	roundTrip time.Duration            // the longest of those

	seen       int
	finishedAt time.Time
	recent     float64 // the jobs that were finished in busy
	busy       time.Duration
	busyUntil  time.Time // earlier time has already been counted
	bytes      float64   // moving average of the message size
}

func newPace(c *queueConfig) pace {
	return pace{fixed: c.prefetch, least: c.concurrency, credit: cmp.Or(c.prefetch, c.concurrency),
		fastest: map[uint32]time.Duration{}}
}

// horizon returns the amount of work to prefetch.
func (p *pace) horizon() time.Duration { return p.roundTrip + paceAhead }

// responded records the round trip of a LEASE request. A late response shows that jobs are queuing for the
// link, so more credit wouldn't help.
func (p *pace) responded(node uint32, sent, now time.Time) {
	took := now.Sub(sent)
	if fastest, known := p.fastest[node]; !known || took < fastest {
		p.fastest[node], p.roundTrip = took, 0
		for _, each := range p.fastest {
			p.roundTrip = max(p.roundTrip, each)
		}
	} else if p.seen > 0 && took > fastest+paceAhead {
		p.addBusy(sent.Add(fastest), now, 1)
	}
}

// handled records a finished job.
func (p *pace) handled(m *QueueMessage, now time.Time) {
	// Both counts fade with time, and are gone after two horizons without a job.
	keep := max(0, 1-float64(now.Sub(p.finishedAt))/float64(2*p.horizon()))
	p.recent, p.busy = p.recent*keep+1, time.Duration(float64(p.busy)*keep)
	p.seen, p.finishedAt = p.seen+1, now
	p.addBusy(m.arrived, now, p.least)
	p.bytes += (float64(len(m.Key)+len(m.Value)) - p.bytes) / 8
	// If the process crashed, prefetched jobs on their final attempt would be dead-lettered.
	if p.fixed == 0 && !m.Last {
		p.credit = p.least + p.ahead()
	}
}

// addBusy counts one of n equal shares of the time since from, but no moment twice.
func (p *pace) addBusy(from, now time.Time, n int) {
	share := now.Sub(from) / time.Duration(n)
	if from.Before(p.busyUntil) {
		from = p.busyUntil
	}
	share = max(0, min(share, now.Sub(from)))
	p.busy, p.busyUntil = p.busy+share, from.Add(share)
	if horizon := p.horizon(); p.busy > horizon {
		p.recent, p.busy = p.recent*float64(horizon)/float64(p.busy), horizon
	}
}

// ahead returns the number of jobs to prefetch.
func (p *pace) ahead() int {
	jobs := min(p.recent*float64(p.horizon())/float64(max(p.busy, 1)), paceGrowth*(p.recent-1))
	if jobs < float64(min(p.least, paceMax)) || p.seen <= paceAfter && time.Duration(p.seen-1)*p.roundTrip < paceAhead {
		return 0
	}
	return int(min(jobs, paceMax, paceBytesMax/max(p.bytes, 1)))
}

// waiting records the oldest job that has not started. A stall ends the prefetch.
func (p *pace) waiting(arrived, now time.Time) {
	if min(now.Sub(arrived), now.Sub(p.finishedAt)) >= p.horizon() {
		p.credit, p.recent = cmp.Or(p.fixed, p.least), 0
	}
}

// hoarding reports whether to release the excess, the jobs that are held beyond the credit. The oldest
// waiting job came at arrived.
func (p *pace) hoarding(excess int, arrived, now time.Time) bool {
	return excess > p.credit-p.least && now.Sub(arrived) >= p.horizon()
}

// atLeast lets the application hold at least n messages at a time.
func (p *pace) atLeast(n int) {
	if p.least = max(p.least, n); p.fixed == 0 {
		p.credit = max(p.credit, p.least)
	}
}

// rest releases the newest messages when jobs have become slow or all handlers have stalled, since other
// workers may be idle. The broker's outstanding credit is not renewed, so the redeliveries that it
// causes soon stop. The caller must hold the lock.
func (q *QueueConsumer) rest(now time.Time) {
	if q.polls > 0 || q.polled.IsZero() {
		return
	}
	oldest := slices.IndexFunc(q.ready, func(m *QueueMessage) bool { return !m.settled && m.lost == nil })
	if oldest < 0 {
		return
	}
	arrived := q.ready[oldest].arrived
	q.pace.waiting(arrived, now)
	if q.sharesCredit() {
		q.declineSurplus(arrived, now)
		return
	}
	if q.pace.fixed > 0 {
		return
	}
	for l := range q.all {
		if !q.pace.hoarding(l.busy()-q.pace.credit, arrived, now) {
			continue
		}
		for _, m := range slices.Backward(q.ready) {
			if _, held := l.held[m]; held && l.busy() > q.pace.credit {
				l.release(m)
			}
		}
	}
}

// prefetching reports whether the worker may get more jobs than it can start. A broker's credit can
// outlast the prefetch that it was granted for. The caller must hold the lock.
func (q *QueueConsumer) prefetching() bool {
	most := q.pace.credit
	for l := range q.all {
		most = max(most, l.open+l.busy())
	}
	return q.pace.fixed == 0 && most > q.pace.least || q.mayShareCredit()
}

// prefetchWatch saves a worker the frequent calls of rest while each job finds a free handler.
type prefetchWatch struct {
	jobsWaited bool // since the last call of watchPrefetch
	paused     bool // the calls must resume when a job waits
}

// watchPrefetch reports whether rest may soon have jobs to release. The caller must hold the lock.
func (q *QueueConsumer) watchPrefetch() bool {
	prefetching, waited := q.prefetching(), q.prefetchWatch.jobsWaited || len(q.ready) > 0
	q.prefetchWatch = prefetchWatch{paused: prefetching && !waited}
	return prefetching && waited
}

// noteWaitingJobs resumes the calls of rest if a job has to wait for a handler. The caller must hold the lock.
func (q *QueueConsumer) noteWaitingJobs() {
	if len(q.ready) <= q.polls {
		return
	}
	if q.prefetchWatch.paused {
		q.wakeExtend()
	}
	q.prefetchWatch = prefetchWatch{jobsWaited: true}
}
