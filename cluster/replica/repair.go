package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// A follower whose log is damaged says so with every look, and copies the log of a leader that has
// the records. Damage that all replicas have costs those messages and nothing else.

// DamageKnownAfter is how long it takes a leader to hear of its followers' damage.
const DamageKnownAfter = 3 * ticksPerLook * TickInterval

// damage is what the log lacks behind its start. An empty range has held entries without records.
func (l *Replicated) damage() []segment.DamageRange {
	all := l.log.Damaged()
	for len(all) > 0 && all[0].Start < all[0].Next && all[0].Next <= l.log.StartOffset() {
		all = all[1:]
	}
	return all
}

// DamagedOn says whether a node's log is damaged: this one's, or by its own word a follower's.
func (l *Replicated) DamagedOn(node core.NodeID) bool {
	p := l.partition()
	if node == p.Node {
		return len(l.damage()) > 0
	}
	at := p.other(node)
	return at >= 0 && l.replicator.now < p.others[at].damagedUntil
}

// IntactOn says that a node is another one, whose replica is not known to be damaged.
func (r *Replica) IntactOn(node core.NodeID) bool {
	return r.replicated != nil && node != r.replicated.State().Node && !r.replicated.DamagedOn(node)
}

// reportDamage tells the leader of one damaged range, each in its turn.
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

// damageReported answers a follower when this log is not known to lack the same.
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

// intact begins the repair, if the disk has room for it.
func (r *Replicator) intact(c *contact, d damage) {
	if s, known := r.slots[d.partition]; known {
		p := &r.partitions[s]
		if l := p.stored; l != nil && len(l.damage()) > 0 && r.now >= l.repairAt &&
			l.store.HasRoomForCopy(l.log) {
			r.queueFill(p, c, true)
		}
	}
}

// repaired doubles the pause before the next repair each time that one leaves damage: its source
// may lack the records without knowing it.
func (l *Replicated) repaired() {
	if l.repairPause = max(2*l.repairPause, fillRetry); len(l.damage()) == 0 {
		l.repairPause = 0
	}
	l.repairAt = l.replicator.now + l.repairPause
}
