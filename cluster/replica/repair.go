package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// A follower with a corrupt log reports it in every periodic check, and repairs the log if the
// leader has the records. If all replicas have the same corruption, only those messages are lost.

// CorruptionReportDelay is how long a leader needs to learn of corruption on its followers.
const CorruptionReportDelay = 3 * ticksPerCheck * TickInterval

// corruptRanges returns the corrupt offset ranges after the log start. A range is empty if the
// corrupt log entries contain no records, and thus have no offsets.
func (l *Replicated) corruptRanges() []segment.CorruptRange {
	all := l.log.CorruptRanges()
	for len(all) > 0 && all[0].Start < all[0].Next && all[0].Next <= l.log.StartOffset() {
		all = all[1:]
	}
	return all
}

// CorruptOn reports whether a node's log is corrupt: this node's, or a follower's by its own
// report.
func (l *Replicated) CorruptOn(node core.NodeID) bool {
	p := l.partition()
	if node == p.Node {
		return len(l.corruptRanges()) > 0
	}
	at := p.followerIndex(node)
	return at >= 0 && l.replicator.now < p.followers[at].corruptUntil
}

// IntactOn reports whether node is another node whose replica is not known to be corrupt.
func (r *Replica) IntactOn(node core.NodeID) bool {
	return r.replicated != nil && node != r.replicated.State().Node && !r.replicated.CorruptOn(node)
}

// awaitsIntactSource reports whether this leader should leave a follower's repair to a third voter, which may be down.
// Combining two corrupt replicas of a compacted log can bring back a deleted key, because one may have lost the tombstone,
// and compaction may have removed it from the other.
func (l *Replicated) awaitsIntactSource(node core.NodeID) bool {
	p := l.partition()
	return l.log.IsCompacted() && l.CorruptOn(p.Node) && slices.ContainsFunc(p.followers, func(f follower) bool {
		return f.node != node && p.isVoter(f.node) && !f.unopened && !l.CorruptOn(f.node)
	})
}

// reportCorruption reports one corrupt range to the leader, rotating through them.
func (r *Replicator) reportCorruption(p *partition) {
	c := p.leader.peer
	if p.stored == nil || c == nil || c.Node != p.Promise.Leader {
		return
	}
	if p.stored.log.HasLostState() {
		c.responses.add(messageCorrupt,
			appendCorruptionReport(c.responses.body, corruptionReport{p.id, offsetLostState}))
	}
	if all := p.stored.corruptRanges(); len(all) > 0 {
		offset := all[r.ticks/ticksPerCheck%len(all)].Start
		r.respond(c, messageCorrupt,
			appendCorruptionReport(c.responses.body, corruptionReport{p.id, offset}))
	}
}

// handleCorruption handles a follower's report that its log is corrupt at an offset. The leader
// responds with messageIntact, unless its own log is known to be corrupt at that offset too.
func (r *Replicator) handleCorruption(c *peer, d corruptionReport) {
	_, p, at := r.findFollower(d.partition, c.Node)
	if at < 0 || p.stored == nil || c.node.shards == 0 {
		return
	}
	p.followers[at].corruptUntil = r.now + int64(CorruptionReportDelay)
	if d.offset == offsetLostState {
		p.followers[at].stateLostUntil = p.followers[at].corruptUntil
	}
	if p.stored.mayRepair(c.Node) && !slices.ContainsFunc(p.stored.corruptRanges(), func(own segment.CorruptRange) bool {
		return own.Start <= d.offset && d.offset < own.Next
	}) {
		r.send(c, messageIntact, appendCorruptionReport(c.outbox.body, d))
	}
}

// handleIntact handles the leader's response that it has the records that are corrupt here. It
// starts the repair if the disk has room for it.
func (r *Replicator) handleIntact(c *peer, d corruptionReport) {
	if _, p := r.find(d.partition); p != nil {
		if l := p.stored; l != nil && len(l.corruptRanges()) > 0 && r.now >= l.repairAt &&
			l.store.HasRoomForRepair(l.log) {
			r.queueCopy(p, c, true)
		}
	}
}

// repaired runs after a repair has finished or failed. If corruption remains, it doubles the delay
// before the next repair, because the source may lack the records without knowing it, or the disk may
// be too small.
func (l *Replicated) repaired() {
	if l.repairBackoff = max(2*l.repairBackoff, copyRetryDelay); len(l.corruptRanges()) == 0 {
		l.repairBackoff = 0
	}
	l.repairAt = l.replicator.now + l.repairBackoff
}
