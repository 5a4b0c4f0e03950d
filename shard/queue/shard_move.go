package queue

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/handover"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// When a partition moves to another shard of its node, its workers stay connected and notice nothing. The new
// shard therefore gets their subscriptions and leases as they are, in addition to a planned leader move's handover.

// Moved is the state of a partition's queue groups that exists only in memory. It refers to nothing of the old shard.
type Moved struct {
	groups []movedGroup
	jobs   int // unfinished; they count for the old shard until it calls Release
}

type movedGroup struct {
	name      string
	holders   uint32
	consumers []movedConsumer    // oldest first
	held      [][]window.HeldJob // by level
	sections  []handover.Section

	takeover  takeover
	failing   bool
	idleSince int64
	counts    progress.QueueCounts
}

type movedConsumer struct {
	consumer                  // without its pointers
	subscription mail.Request // names it
	lag          int64        // by how much its pushes may still be late; see transit
}

// movedJobsMax limits the jobs whose leases and keys a move may have to copy. That many take about 15 ms, for which
// the other partitions of both shards wait.
const movedJobsMax = 100_000

// CanMove reports whether the partition is free of work that can't continue on another shard, and of state that would
// take too long to copy.
func (p *Partition) CanMove() bool {
	jobs := 0
	for w := range p.Offsets.Table.AllWindows {
		jobs += w.Size() - w.Delayed()
	}
	return jobs <= movedJobsMax && (p.archiver == nil || !p.archiver.HoldsReplays()) && p.archiveSettles == 0 &&
		!slices.ContainsFunc(p.list, func(q *queueGroup) bool { return q.turn != nil || q.wakeup.lostAcksDue != 0 || q.storing.imported })
}

// Detach returns the state of a drained partition that is about to stop with mail.ErrMoved.
func (p *Partition) Detach() *Moved {
	moved := new(Moved)
	for _, q := range p.list {
		g := movedGroup{name: q.name, holders: q.workers.holders, sections: q.handOver(false), takeover: q.takeover,
			failing: q.breaker.failing, idleSince: q.workers.idleSince, counts: q.counts}
		for _, v := range q.levels {
			g.held = append(g.held, v.window.HeldJobs())
			moved.jobs += v.charged
		}
		for _, s := range slices.Concat(q.workers.consumers, q.workers.departed) {
			g.consumers = append(g.consumers, s.detach())
		}
		slices.SortFunc(g.consumers, func(a, b movedConsumer) int { return cmp.Compare(a.holder, b.holder) })
		moved.groups = append(moved.groups, g)
	}
	p.shard.jobs += moved.jobs
	return moved
}

// Release stops counting the jobs of a partition that has left.
func (m *Shard) Release(moved *Moved) {
	m.jobs -= moved.jobs
	m.PublishJobs()
}

func (s *consumer) detach() movedConsumer {
	c := consumer{member: s.member, owner: s.owner, timeout: s.timeout, holder: s.holder, bytesMax: s.bytesMax,
		concurrency: s.concurrency, leaseDeadline: s.leaseDeadline, share: s.share, started: s.started,
		tokens: fencingTokens{maps.Clone(s.tokens.byOffset), s.tokens.kept}}
	c.Ended = s.Ended
	t := &s.subscription.transit
	return movedConsumer{c, s.subscription.Request(), t.allowed() + t.recentLag(s.queue.shard().Now)}
}

// InheritMoved takes over the leases and their consumers, before Start.
func (p *Partition) InheritMoved(moved *Moved) {
	for i := range moved.groups {
		g := &moved.groups[i]
		for level, w := range p.Offsets.Table.Windows(g.name) {
			if level < len(g.held) {
				w.AdoptHeld(g.held[level], int64(p.Replica.LogEndOffset()))
			}
		}
		q := p.queueFor(g.name)
		q.workers.holders, q.workers.idleSince, q.counts = g.holders, g.idleSince, g.counts
		for j := range g.consumers {
			q.attachConsumer(&g.consumers[j])
		}
	}
}

func (q *queueGroup) attachConsumer(moved *movedConsumer) {
	s, l := new(moved.consumer), q.shard().leaseSubscription(&moved.subscription)
	now := q.shard().Now
	l.transit.lag, l.transit.lagAt = max(l.transit.recentLag(now), moved.lag), now
	s.subscription, s.queue, s.older = l, q, q.workers.members[s.member]
	if q.workers.members[s.member] = s; s.Ended {
		q.workers.departed, l.departed = append(q.workers.departed, s), append(l.departed, s)
		return
	}
	l.Add(s, &q.workers.consumers)
	if s.share { // a share session lends credit only to the shards that have confirmed a partition
		l.NewResponse(mail.ResponseLease).Partition = q.partition.ID
		l.Send()
	}
}

// ResumeMoved replaces the cautious waits of Start, and lets the consumers lease again.
func (p *Partition) ResumeMoved(moved *Moved) {
	for i := range moved.groups {
		g := &moved.groups[i]
		q := p.byName[g.name]
		if q == nil {
			continue
		}
		for j := range g.sections {
			q.adopt(&g.sections[j], true)
		}
		q.takeover, q.breaker.failing = g.takeover, g.failing
		for _, s := range q.workers.consumers {
			s.markReady()
		}
		q.release()
	}
	p.shard.PublishJobs()
}

// Pack implements port.Portable. The windows travel with the progress log, and the rest in Moved.
func (p *Partition) Pack(serving bool) func(port.Part) {
	if serving {
		return nil
	}
	return func(port.Part) {}
}
