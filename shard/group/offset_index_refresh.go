package group

import (
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// indexRefresh is the offsetsProcedure without a client. It forwards an index's deferred commits, and reads the
// offsets that need a copy. For a partial index, it also searches the group's topics for offsets. Once nothing
// else is due, it claims the partitions of a group whose native members have left.
type indexRefresh struct {
	offsetsCall
	searching bool   // it covers all partitions that may have an offset
	claims    claims // those of finalClaims that have not succeeded yet; nil if there were none
}

const (
	refreshDelay      = 10 * time.Millisecond
	refreshRetryDelay = 500 * time.Millisecond

	// refreshRPCsMax limits how many partitions one refresh queries at a time.
	refreshRPCsMax = 16
)

func (x *offsetIndex) scheduleRefresh(delay time.Duration) {
	if m := x.group.coordinator.shard(); x.refresh == nil && (!x.timer.Armed || m.Now+int64(delay) < x.refreshAt) {
		x.refreshAt = m.Now + int64(delay)
		m.Wheel.Arm(&x.timer, x, x.refreshAt)
	}
}

func (x *offsetIndex) stopRefresh() {
	x.group.coordinator.shard().Wheel.Disarm(&x.timer)
	x.stopOutcomePoll()
	if call := x.refresh; call != nil {
		call.cancelRPCs()
		x.refresh = nil
	}
}

// reviewIndex is called regularly. It notices an upgrade, moved replicas and deleted topics.
func (e *groupState) reviewIndex() {
	e.startIndexIfKafka()
	if x := e.index; x.on() && x.refresh == nil && x.viewEpoch != e.coordinator.shard().Ports.View().Epoch() {
		x.overflowed = false
		x.scheduleRefresh(refreshRetryDelay)
	}
	if e.mayEndClaims() {
		e.index.scheduleRefresh(refreshRetryDelay)
	}
}

// Expire starts a refresh if there is work for one.
func (x *offsetIndex) Expire() {
	e, m := x.group, x.group.coordinator.shard()
	view := m.Ports.View()
	if m.Stopping {
		return
	}
	if view == nil || m.PendingRPCs() >= offsetRPCsMax { // clients come first
		x.scheduleRefresh(refreshRetryDelay)
		return
	}
	x.viewEpoch = view.Epoch()
	offsets, waiting := x.dueOffsets(view)
	r := &indexRefresh{searching: x.mode == indexPartial && !x.overflowed}
	if len(offsets) == 0 {
		offsets, r.claims = e.finalClaims(view)
	}
	r.offsetsCall = offsetsCall{procedure: r, shard: m, state: e, rpcsMax: refreshRPCsMax,
		body: &mail.GroupOffsets{Op: mail.OffsetsFetch, Stable: true, Offsets: offsets}}
	if r.searching {
		// The shards also list offsets in topics that the group's record lacks after a crash or a gap.
		r.findOffsets(r.addUnindexed)
		r.assumeUsedTopics()
	}
	if len(offsets) > 0 || r.searching {
		x.refresh = r
		r.advance()
	} else if waiting {
		x.scheduleRefresh(refreshRetryDelay)
	}
}

// dueOffsets lists the entries that a refresh must forward or read, and reports whether others have to
// wait. It removes the entries of deleted topics.
func (x *offsetIndex) dueOffsets(view core.View) (offsets []mail.GroupOffset, waiting bool) {
	c := x.group.coordinator
	for _, id := range x.sortedIDs() {
		n := x.entries[id]
		o, exists := n.lookUp(view)
		if !exists {
			if _, deleted := view.Leader(id); deleted {
				x.record(id, indexEntry{})
			} else {
				waiting = true // this node's metadata is behind
			}
			continue
		}
		if n.state != entryListed && n.state != entryDeferred && n.outdated(partitionOf(&o)) {
			x.record(id, entryFor(&o, entryListed, 0))
		}
		if n.state == entryDeferred { // the partitions would report no recent commit
			x.group.neededAt = c.shard().SteadyNow()
		}
		if n.state == entryStaged {
			x.scheduleOutcomePoll()
		}
		switch {
		case n.state == entryCopied, n.state == entryListed && !c.needsCopy(&o):
		case c.shard().offline(partitionOf(&o)):
			waiting = true
		default:
			offsets = append(offsets, o)
		}
	}
	return offsets, waiting
}

// addUnindexed adds the found partitions that have no entry to those that the refresh reads.
func (r *indexRefresh) addUnindexed() {
	maps.DeleteFunc(r.found, func(id core.PartitionID, _ bool) bool { return r.state.index.entry(id) != nil })
	r.addFound()
}

func (r *indexRefresh) visit(o *mail.GroupOffset) {
	switch p := partitionOf(o); {
	case r.shard.offline(p):
		r.substitute(o)
	case r.index().deferred(p) != nil:
		r.forward(o, r.index().deferred(p))
	default:
		r.readStable(o, r.claims[p.ID])
	}
}

// forward sends a deferred commit to its partition.
func (r *indexRefresh) forward(o *mail.GroupOffset, n *indexEntry) {
	o.Offset, o.LastEpoch, o.Metadata = n.offset, n.lastEpoch, n.metadata
	change := progress.OffsetChange{Offset: n.offset, LastEpoch: n.lastEpoch, Metadata: n.metadata}
	if n.outdated(partitionOf(o)) {
		change.Kind, change.CommittedIn = progress.CommitBeforeLoss, n.leaderEpoch
	} else if n.reset {
		change.Kind = progress.OffsetReset
	}
	r.write(o, n.epoch, change)
}

// substitute lists a partition that could not be read, so that a later refresh reads it.
func (r *indexRefresh) substitute(o *mail.GroupOffset) bool {
	if x, id := r.index(), partitionOf(o).ID; x != nil && x.entry(id) == nil {
		x.record(id, entryFor(o, entryListed, 0))
	}
	o.Code = proto.CodeNone
	return true
}

func (r *indexRefresh) onResponse(q *offsetRPC, _ *mail.Message) {
	o := q.offset
	switch n := r.index().deferred(partitionOf(o)); {
	case q.epoch == 0 && o.Code != proto.CodeNone:
		r.substitute(o)
		return
	case q.epoch == 0:
		delete(r.claims, partitionOf(o).ID)
	case n != nil && o.Code == proto.CodeStaleEpoch && q.epoch >= n.epoch: // a later write has replaced the commit
		q.record(entryListed)
		return
	case n != nil && o.Code == proto.CodeGroupFull && !n.reachable:
		r.shard.Ports.Log.Warn("a partition has no room for an offset that was committed while it was offline: delete unused groups",
			"group", r.state.Name, "topic", o.Topic.Name, "partition", o.Number)
	}
	q.updateIndex()
}

func (r *indexRefresh) end() {
	x := r.state.index
	if r.searching && !x.overflowed {
		x.setMode(indexComplete)
	}
	if e := r.state; r.claims != nil && len(r.claims) == 0 {
		e.fetchesClaim, e.hadNativeMember, e.Dirty = false, false, true
		e.coordinator.Changed(e)
	}
	x.refresh = nil
	x.scheduleRefresh(refreshRetryDelay)
}
