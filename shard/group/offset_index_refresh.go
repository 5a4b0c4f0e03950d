package group

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A refresh is an offsetsCall without a client. It forwards an index's deferred commits, and reads the
// offsets that need a copy. For a partial index, it also searches the group's topics for offsets.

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
	call := &offsetsCall{shard: m, group: e.Name, state: e, view: view, background: true,
		body:      &mail.GroupOffsets{Op: mail.OffsetsFetch, Stable: true, Offsets: offsets},
		searching: x.mode == indexPartial && !x.overflowed}
	if call.searching {
		// The shards also list offsets in topics that the group's record lacks after a crash or a gap.
		call.findOffsets()
		call.assumeUsedTopics()
	}
	if len(offsets) > 0 || call.searching {
		x.refresh = call
		call.advance()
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

// endRefresh is called once each partition of the refresh has responded or timed out.
func (x *offsetIndex) endRefresh() {
	if x.refresh.searching && !x.overflowed {
		x.setMode(indexComplete)
	}
	x.refresh = nil
	x.scheduleRefresh(refreshRetryDelay)
}
