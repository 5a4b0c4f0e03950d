package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// A lease starts when its job is pushed. On a slow link, the job then waits in the reactor, the kernel and
// proxies. So does the response to the worker's last SETTLE, without which the worker sends no more acks or
// extensions. The broker can't see into those buffers, but an outcome proves that its job and all earlier
// pushes have arrived. A subscription's leases therefore outlast their deadlines while it has large
// unconfirmed pushes.

const (
	// transitByteTime is how long a byte may take to arrive, which assumes a link of 64 KiB/s.
	transitByteTime = int64(time.Second) / (64 << 10)

	// transitMin is the shortest transfer time that is tracked. Smaller pushes never delay an expiry.
	transitMin = int64(time.Second)

	// transitLeasesMax bounds the delay of an expiry, in lease timeouts.
	transitLeasesMax = 8

	// transitMarksMax bounds a subscription's marks. Further pushes are merged into the last one.
	transitMarksMax = 32
)

// transit estimates how far a subscription's worker lags behind the pushes. Times are monotonic nanoseconds.
type transit struct {
	marks   []transitMark // unconfirmed, oldest first
	clearAt int64         // when the slowest link has carried the pushes after the last mark
	lag     int64         // the longest recent lag that an outcome has revealed
	lagAt   int64
}

// transitMark stands for consecutive pushes. An outcome for the last one confirms them all.
type transitMark struct {
	partition *Partition
	jobs      proto.LeasedRange // of the last push
	pushedAt  int64
	allowed   int64 // their transfer time on the slowest link
}

// pushed records a push whose leases last for timeout.
func (t *transit) pushed(p *Partition, jobs proto.LeasedRange, bytes int, timeout, now int64) {
	if n := len(t.marks); n > 0 && now > t.marks[n-1].pushedAt+timeout+t.allowed() {
		t.marks = slices.Delete(t.marks, 0, n) // their leases have expired without an outcome
	}
	if t.clearAt = max(t.clearAt, now) + int64(bytes)*transitByteTime; t.clearAt-now < transitMin {
		return
	}
	if len(t.marks) < transitMarksMax {
		t.marks = append(t.marks, transitMark{pushedAt: now})
	}
	last := &t.marks[len(t.marks)-1]
	last.partition, last.jobs, last.allowed = p, jobs, last.allowed+t.clearAt-now
	t.clearAt = now
}

// confirm drops the marks of the pushes that an outcome proves to have arrived.
func (t *transit) confirm(p *Partition, r *proto.SettledRange, now int64) {
	for i := len(t.marks) - 1; i >= 0; i-- {
		m := &t.marks[i]
		if m.partition == p && m.jobs.Attempt == r.Attempt && m.jobs.BaseOffset < r.NextOffset &&
			r.BaseOffset < m.jobs.NextOffset {
			t.lag, t.lagAt = max(t.unconfirmedFor(now), t.recentLag(now)), now
			t.marks = slices.Delete(t.marks, 0, i+1)
			return
		}
	}
}

func (t *transit) allowed() (total int64) {
	for i := range t.marks {
		total += t.marks[i].allowed
	}
	return total
}

// unconfirmedFor returns the age of the oldest mark, up to the time that the marked bytes may take.
func (t *transit) unconfirmedFor(now int64) int64 {
	if len(t.marks) == 0 {
		return 0
	}
	return min(now-t.marks[0].pushedAt, t.allowed())
}

// recentLag covers jobs that have just arrived, which a worker extends only half a lease later. It falls
// at half the clock's speed, so that it lasts for two thirds of a lease.
func (t *transit) recentLag(now int64) int64 { return max(0, t.lag-(now-t.lagAt)/2) }

// confirmPushes notes that the jobs of a member's outcomes have reached it.
func (q *queueGroup) confirmPushes(member string, outcomes []proto.SettledRange) {
	for s := q.workers.members[member]; s != nil; s = s.older {
		for i, t := 0, &s.subscription.transit; i < len(outcomes) && len(t.marks) > 0; i++ {
			t.confirm(q.partition, &outcomes[i], q.shard().Now)
		}
	}
}

// leaseTimeout returns the duration of the consumer's leases.
func (s *consumer) leaseTimeout() int64 { return cmp.Or(s.timeout, int64(s.queue.config().AckTimeout)) }

// transitGrace returns how long the consumer's leases outlast their deadlines now. Those of HTTP workers,
// which have fencing tokens, always end on time. So do those of share consumers, as in Kafka.
func (s *consumer) transitGrace() int64 {
	if s.share || s.tokens.byOffset != nil {
		return 0
	}
	t, now := &s.subscription.transit, s.queue.shard().Now
	return min(t.unconfirmedFor(now)+t.recentLag(now), transitLeasesMax*s.leaseTimeout())
}

// lagging finds the grace periods for one check of a group's leases.
type lagging struct {
	queue    *queueGroup
	byHolder map[uint32]*consumer // the consumers with a grace period
	searched bool
}

// end is a window.LeaseEndFunc.
func (l *lagging) end(holder uint32, deadline int64) int64 {
	if !l.searched {
		l.searched = true
		l.add(l.queue.workers.consumers)
		l.add(l.queue.workers.departed)
	}
	if s := l.byHolder[holder]; s != nil {
		deadline += s.transitGrace()
		s.leaseDeadline = max(s.leaseDeadline, deadline)
	}
	return deadline
}

func (l *lagging) add(consumers []*consumer) {
	for _, s := range consumers {
		if s.transitGrace() > 0 {
			if l.byHolder == nil {
				l.byHolder = map[uint32]*consumer{}
			}
			l.byHolder[s.holder] = s
		}
	}
}
