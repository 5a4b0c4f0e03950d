package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// A follower with a full disk refuses records, and so cannot take the control entries after them.
// Three things keep consumers, trims and retention working:
//
//   - A leader rejects new records while no majority has room for them.
//   - It discards the records that were already in flight (discard.go).
//   - It sends its log start to a follower that is stuck, so that the follower frees space too.

// fullFor is how long a report of a full disk counts. Reports are repeated well before that.
const fullFor = int64(1500 * time.Millisecond)

// outdatedPause is the minimum time between two deletions of a replica to make room. The new
// replica copies the leader's first segment with its trimmed records, which may fill the disk
// again, and then needs time to free them.
const outdatedPause = int64(30 * time.Second)

// ErrFollowersFull is the core.ErrDiskFull of a leader whose own disk may have room.
var ErrFollowersFull = fmt.Errorf("too few replicas have free disk space: %w", core.ErrDiskFull)

func (r *Replicator) full() bool { return r.Safeguards && r.store != nil && r.store.Full() }

// announceFull tells every shard of the other nodes that this shard's disk is full.
func (r *Replicator) announceFull() {
	if !r.full() || r.ticks%(ticksPerLook/2) != 0 {
		return
	}
	for _, n := range r.nodes {
		for shard := range n.shards {
			c := r.contact(link.Address{Node: n.id, Shard: core.ShardID(shard)})
			if len(c.mail.body) < messageBytes { // a link without credit must not pile them up
				c.mail.add(messageFull, appendStretch(c.mail.body, stretch{}))
				r.gather(c)
			}
		}
	}
}

// reportFull tells a leader which entry this follower has no room for, if its disk is full.
func (r *Replicator) reportFull(c *contact, p *partition, index core.Index) {
	if r.full() {
		c.answers.add(messageFull,
			appendStretch(c.answers.body, stretch{p.id, p.Promise.Epoch, Position{Index: index}}))
		r.gather(c)
	}
}

// fullReported notes that a shard's disk is full. A follower that is stuck gets the log start.
func (r *Replicator) fullReported(c *contact, full stretch) {
	c.fullUntil = r.now + fullFor
	r.othersFullUntil = c.fullUntil
	s, known := r.slots[full.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	at := p.other(c.Node)
	if at < 0 || !p.leading() || full.epoch != p.Promise.Epoch {
		return
	}
	p.others[at].noRoomAt, p.others[at].noRoomUntil = full.before.Index, c.fullUntil
	if p.stored != nil && c.node.shards > 0 {
		c.mail.add(messageStart, appendLogStart(c.mail.body,
			logStart{ask{p.id, full.epoch}, p.commit, p.stored.log.StartOffset()}))
		r.gather(c)
	}
}

// startReported frees what the leader has trimmed. The last segment can be removed only after a new
// entry has begun the next one, so a replica that is mostly trimmed starts again from nothing.
func (r *Replicator) startReported(c *contact, start logStart) {
	s, known := r.slots[start.partition]
	if !known || !r.full() {
		return
	}
	p := &r.partitions[s]
	l := p.stored
	if l == nil || p.Promise != (Promise{Epoch: start.epoch, Leader: c.Node}) || p.setAsideIn != 0 {
		return
	}
	if l.store.FollowStart(l.log, start.offset) {
		l.outdatedAt = max(l.outdatedAt, r.now+fullFor) // removing whole segments may be enough
		return
	}
	// A suspect may have helped commit entries after its end, and an empty replica would hide that.
	covered := start.commit > l.log.LastIndex() && !p.Suspect
	if covered && r.now >= l.outdatedAt && l.log.MostlyTrimmed() {
		r.ports.Owner.Outdated(s)
		if s, known = r.slots[start.partition]; known {
			r.partitions[s].stored.outdatedAt = r.now + outdatedPause
		}
	}
}

// yieldIfFull runs in each periodic check of a leader. A leader with a full disk cannot copy the
// records that it needs to open its epoch. It resigns, and the controller then appoints the replica
// that has them.
func (r *Replicator) yieldIfFull(s Slot, p *partition) {
	newer := func(f follower) bool { return f.answered && p.log.Last().before(f.answer.Last) }
	if p.Opens() && r.full() && slices.ContainsFunc(p.others, newer) {
		r.resign(s, p)
	}
}

// holdsBack reports whether a new leader delays sending older entries to a follower with room. It
// may be about to discard them, and that follower would bring them back in the next epoch.
func (r *Replicator) holdsBack(p *partition, f *follower, held core.Index) bool {
	return p.commit < p.first && held+1 < p.first && r.now < p.openedAt+2*fullFor &&
		r.now >= f.to.fullUntil && p.stored != nil && p.stored.LacksRoom()
}

// LacksRoom reports whether full disks keep this leader from committing records.
func (l *Replicated) LacksRoom() bool {
	r := l.replicator
	if r.now >= r.othersFullUntil {
		return false
	}
	p, someFull := l.partition(), false
	return !p.Reaches(func(node core.NodeID) bool {
		at := p.other(node)
		if at < 0 {
			return true
		}
		to := p.others[at].to
		full := to != nil && r.now < to.fullUntil
		someFull = someFull || full
		return to != nil && !to.node.silent && !full
	}) && someFull
}
