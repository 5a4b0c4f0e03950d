package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// A follower with a corrupt log reports it in every periodic check, and copies the log if the
// leader has the records. If all replicas have the same corruption, only those messages are lost.

// DamageKnownAfter is how long a leader needs to learn of corruption on its followers.
const DamageKnownAfter = 3 * ticksPerLook * TickInterval

// damage returns the corrupt ranges after the log start. An empty range stands for entries without
// records.
func (l *Replicated) damage() []segment.DamageRange {
	all := l.log.Damaged()
	for len(all) > 0 && all[0].Start < all[0].Next && all[0].Next <= l.log.StartOffset() {
		all = all[1:]
	}
	return all
}

// DamagedOn reports whether a node's log is corrupt: this node's, or a follower's by its own
// report.
func (l *Replicated) DamagedOn(node core.NodeID) bool {
	p := l.partition()
	if node == p.Node {
		return len(l.damage()) > 0
	}
	at := p.other(node)
	return at >= 0 && l.replicator.now < p.others[at].damagedUntil
}

// IntactOn reports whether node is another node whose replica is not known to be corrupt.
func (r *Replica) IntactOn(node core.NodeID) bool {
	return r.replicated != nil && node != r.replicated.State().Node && !r.replicated.DamagedOn(node)
}

// reportDamage reports one corrupt range to the leader, rotating through them.
func (r *Replicator) reportDamage(p *partition) {
	c := p.leader.contact
	if p.stored == nil || c == nil || c.Node != p.Promise.Leader {
		return
	}
	if all := p.stored.damage(); len(all) > 0 {
		offset := all[r.ticks/ticksPerLook%len(all)].Start
		c.answers.add(messageDamaged, appendDamage(c.answers.body, damage{p.id, offset}))
		r.gather(c)
	}
}

// damageReported responds to a follower, unless this log is known to be corrupt at that offset too.
func (r *Replicator) damageReported(c *contact, d damage) {
	s, known := r.slots[d.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	at := p.other(c.Node)
	if at < 0 || p.stored == nil || c.node.shards == 0 {
		return
	}
	p.others[at].damagedUntil = r.now + int64(DamageKnownAfter)
	if !slices.ContainsFunc(p.stored.damage(), func(own segment.DamageRange) bool {
		return own.Start <= d.offset && d.offset < own.Next
	}) {
		c.mail.add(messageIntact, appendDamage(c.mail.body, d))
		r.gather(c)
	}
}

// intact starts the repair, if the disk has room for a copy.
func (r *Replicator) intact(c *contact, d damage) {
	if s, known := r.slots[d.partition]; known {
		p := &r.partitions[s]
		if l := p.stored; l != nil && len(l.damage()) > 0 && r.now >= l.repairAt &&
			l.store.HasRoomForCopy(l.log) {
			r.queueFill(p, c, true)
		}
	}
}

// repaired doubles the delay before the next repair whenever corruption remains, because the source
// may lack the records without knowing it.
func (l *Replicated) repaired() {
	if l.repairPause = max(2*l.repairPause, fillRetry); len(l.damage()) == 0 {
		l.repairPause = 0
	}
	l.repairAt = l.replicator.now + l.repairPause
}
