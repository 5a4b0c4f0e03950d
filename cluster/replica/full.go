package replica

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// A follower with a full disk rejects records. Because the log is ordered, it then cannot accept
// the control entries that follow them either. Four things keep consumers, trims and retention
// working:
//
//   - A leader rejects new records while no majority has room for them.
//   - It discards the records that were already in flight (discard.go).
//   - It sends its log start offset to a follower that is stuck, so that the follower frees space
//     too. The leader of a tiered topic also sends its remote end.
//   - If nothing can commit without that follower, the follower stores its backlog in the space
//     that is left.

// fullReportTTL is how long a report of a full disk counts. Reports are repeated well before that.
const fullReportTTL = int64(1500 * time.Millisecond)

// recreateInterval is the minimum time between two deletions of a replica to free disk space. The
// recreated replica copies the leader's first segment, including records that are already trimmed.
// Those records may fill the disk again, and the replica needs time to free them.
const recreateInterval = int64(30 * time.Second)

// ErrFollowersFull is the core.ErrDiskFull of a leader whose own disk may have room.
var ErrFollowersFull = fmt.Errorf("too few replicas have free disk space: %w", core.ErrDiskFull)

func (r *Replicator) diskFull() bool { return r.store != nil && r.store.Full() }

// announceFull tells every shard of the other nodes that this shard's disk is full.
func (r *Replicator) announceFull() {
	if !r.diskFull() || r.ticks%(ticksPerCheck/2) != 0 {
		return
	}
	report := logRange{prev: Position{Index: core.Index(r.store.DeliveryRoom())}}
	for _, n := range r.nodes {
		for shard := range n.shards {
			c := r.peer(link.Address{Node: n.id, Shard: core.ShardID(shard)})
			if len(c.outbox.body) < messageBytes { // a link without credit must not pile them up
				r.send(c, messageDiskFull, appendLogRange(c.outbox.body, report))
			}
		}
	}
}

// reportFull tells a leader which entry this follower has no room for, if its disk is full.
func (r *Replicator) reportFull(c *peer, p *partition, index core.Index) {
	if r.diskFull() {
		r.respond(c, messageDiskFull,
			appendLogRange(c.responses.body, logRange{p.id, p.Promise.Epoch, Position{Index: index}}))
	}
}

// handleDiskFull records that a remote shard's disk is full. If that shard has a follower that is
// stuck, the leader sends it the log start offset, so that it can free space.
func (r *Replicator) handleDiskFull(c *peer, full logRange) {
	c.fullUntil = r.now + fullReportTTL
	r.peersFullUntil = c.fullUntil
	if full.partition == 0 {
		c.deliveryRoom = int64(full.prev.Index)
	}
	_, p, at := r.findFollower(full.partition, c.Node)
	if at < 0 || !p.leading() || full.epoch != p.Promise.Epoch {
		return
	}
	p.followers[at].noRoomAt, p.followers[at].noRoomUntil = full.prev.Index, c.fullUntil
	if p.stored != nil && c.node.shards > 0 {
		log, to := p.stored.log, promiseRequest{p.id, full.epoch}
		start := logStart{to, p.commit, log.StartOffset()}
		if p.earlyStart > start.offset {
			// Commit index 0 keeps the follower from deleting its whole replica, because it would
			// have to copy the untrimmed log.
			start = logStart{to, 0, p.earlyStart}
		}
		c.outbox.add(messageLogStart, appendLogStart(c.outbox.body, start))
		if end, ok := log.RemoteCopyStart(); ok {
			c.outbox.add(messageRemoteEnd, appendLogStart(c.outbox.body, logStart{to, p.commit, end.Offset}))
		}
		r.queueFlush(c)
	}
}

// handleLogStart runs on a follower with a full disk, and frees the records that the leader has
// trimmed. It cannot remove the log's last segment, because a new entry would first have to begin
// the next one. If most of a replica's records are trimmed, it therefore replaces the whole replica
// with an empty one.
func (r *Replicator) handleLogStart(c *peer, start logStart) {
	switch l := r.fullFollower(c, start); {
	case l == nil:
	case l.store.AdvanceFollowerStart(l.log, start.offset):
		l.recreateAt = max(l.recreateAt, r.now+fullReportTTL) // removing whole segments may be enough
	case l.log.MostlyBefore(l.log.StartOffset()):
		r.recreate(l, start)
	}
}

// handleRemoteEnd runs on a follower with a full disk. Such a follower cannot replicate as far as the
// manifest that would let it offload. If most of its records are in the bucket, it replaces the
// replica with an empty one, which copies only the rest.
func (r *Replicator) handleRemoteEnd(c *peer, end logStart) {
	if l := r.fullFollower(c, end); l != nil && l.BucketUsable() && l.log.MostlyBefore(end.offset) &&
		!l.log.HasMissingRecords() {
		r.recreate(l, end)
	}
}

// fullFollower returns the log that a leader's response to messageDiskFull is for, or nil if the
// response no longer applies.
func (r *Replicator) fullFollower(c *peer, m logStart) *Replicated {
	_, p := r.find(m.partition)
	if p == nil || !r.diskFull() || p.Promise != (Promise{Epoch: m.epoch, Leader: c.Node}) || p.setAsideIn != 0 {
		return nil
	}
	return p.stored
}

// recreate replaces a follower's replica with an empty one, if a majority has all of its entries.
func (r *Replicator) recreate(l *Replicated, m logStart) {
	// A suspect replica may have acknowledged entries beyond its current log end and lost them.
	// Replacing it with an empty replica would hide that loss.
	covered := m.commit > l.log.LastIndex() && !l.State().Suspect
	if covered && r.now >= l.recreateAt {
		r.ports.Owner.Outdated(l.Slot)
		if s, known := r.slots[m.partition]; known {
			r.partitions[s].stored.recreateAt = r.now + recreateInterval
		}
	}
}

// checkBacklog runs in each periodic check of a leader. If nothing can commit without a follower whose
// disk is full, it asks the followers to store the entries that can't be discarded. That backlog does
// not grow, because the leader rejects new records meanwhile.
func (r *Replicator) checkBacklog(p *partition) {
	follows := func(node core.NodeID) bool {
		return node == r.id || !r.node(node).unreachable && !p.stuckBy(node, p.closed.Index, r.now)
	}
	switch {
	case p.stored == nil || !p.leading() || !p.stored.LacksRoom():
		p.backlogEnd, p.earlyStart = 0, 0
	case !p.HasQuorum(follows):
		p.backlogEnd = max(p.backlogEnd, p.commit, p.epochStart)
	}
}

// AwaitsBacklog reports whether this leader depends on a follower that has had to catch up on a full
// disk.
func (l *Replicated) AwaitsBacklog() bool {
	p := l.partition()
	return p.backlogEnd != 0 && p.leading() && l.LacksRoom()
}

// TrimEarly makes the followers whose disks are full delete their records before an offset, although
// the trim has not been committed. They may need that space for the backlog that precedes the trim.
func (l *Replicated) TrimEarly(before core.Offset) {
	p := l.partition()
	p.earlyStart = max(p.earlyStart, before)
}

// resignIfFull runs in each periodic check of a leader. A leader with a full disk cannot copy the
// records that it needs to open its epoch. It resigns, and the controller then assigns the replica
// that has them.
func (r *Replicator) resignIfFull(s Slot, p *partition) {
	newer := func(f follower) bool { return f.responded && p.log.Last().olderThan(f.response.Last) }
	if p.IsOpening() && r.diskFull() && slices.ContainsFunc(p.followers, newer) {
		r.resign(s, p)
	}
}

// delaysOldEntries reports whether a new leader should hold back entries of earlier epochs from a
// follower that has free disk space. The leader may be about to discard those entries. A follower
// that had stored them would bring them back in the next epoch.
func (r *Replicator) delaysOldEntries(p *partition, f *follower, held core.Index) bool {
	return p.commit < p.epochStart && held+1 < p.epochStart && r.now < p.openedAt+2*fullReportTTL &&
		r.now >= f.peer.fullUntil && p.stored != nil && p.stored.LacksRoom()
}

// LacksRoom reports whether full disks keep this leader from committing records.
func (l *Replicated) LacksRoom() bool { return l.lacksRoomFor(math.MaxInt64) }

// lacksRoomFor reports whether full disks keep this leader from committing a scheduled delivery.
func (l *Replicated) lacksRoomFor(bytes int64) bool {
	r := l.replicator
	if r.now >= r.peersFullUntil {
		return false
	}
	p, someFull := l.partition(), false
	return !p.HasQuorum(func(node core.NodeID) bool {
		at := p.followerIndex(node)
		if at < 0 {
			return true
		}
		to := p.followers[at].peer
		full := to != nil && r.now < to.fullUntil && to.deliveryRoom < bytes
		someFull = someFull || full
		return to != nil && !to.node.unreachable && !full
	}) && someFull
}

// useDeliveryRoom accounts for a scheduled delivery that has just been appended. If it can't commit
// without full followers, they are asked to store it.
func (l *Replicated) useDeliveryRoom(bytes int64) {
	if l.store.Full() {
		l.store.UseDeliveryRoom(bytes)
	}
	if p := l.partition(); l.LacksRoom() {
		p.backlogEnd = l.log.LastIndex()
		for i := range p.followers {
			if to := p.followers[i].peer; to != nil {
				to.deliveryRoom -= bytes
			}
		}
	}
}
