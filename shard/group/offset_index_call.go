package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// An offsetsCall records the partitions' responses in the group's offsetIndex, and uses the index in place
// of the partitions that are offline.

func partitionOf(o *mail.GroupOffset) *core.TopicPartition { return &o.Topic.Partitions[o.Number] }

// offline reports whether too many of a partition's nodes are down for it to have a leader.
func (m *Shard) offline(p *core.TopicPartition) bool {
	if m.Options.Cluster == nil {
		return false
	}
	if len(p.Voters) == 0 {
		return m.Ports.Members.Unreachable(p.Leader)
	}
	up := 0
	for _, node := range p.Voters {
		if !m.Ports.Members.Unreachable(node) {
			up++
		}
	}
	return 2*up <= len(p.Voters)
}

// needsCopy reports whether node failures can take a partition offline and leave the coordinator up. A topic
// without sync durability waits for all its replicas after a power loss.
func (c *Coordinator) needsCopy(o *mail.GroupOffset) bool {
	p, own := partitionOf(o), &c.partition.Topic.Partitions[c.partition.Number]
	return o.Topic.Config.Durability != core.DurabilitySync || !slices.Equal(p.Voters, own.Voters) ||
		len(p.Voters) == 0 && p.Leader != own.Leader
}

func entryFor(o *mail.GroupOffset, state entryState, epoch int64) indexEntry {
	n := indexEntry{partition: topicPartition{o.Topic.ID, int32(o.Number)}, epoch: epoch,
		leaderEpoch: partitionOf(o).LeaderEpoch}
	if n.state = state; state == entryCopied || state == entryDeferred {
		n.offset, n.lastEpoch, n.metadata = o.Offset, o.LastEpoch, o.Metadata
	}
	return n
}

// lookUp returns the entry's partition without an offset, or false if the view doesn't have the partition.
func (n *indexEntry) lookUp(view core.View) (mail.GroupOffset, bool) {
	t := view.TopicByID(n.partition.topic)
	return mail.GroupOffset{Topic: t, Number: core.PartitionNumber(n.partition.number), Offset: -1, LastEpoch: -1},
		t != nil && int(n.partition.number) < len(t.Partitions)
}

// index returns the group's index, or nil if it has none or the coordinator has stopped.
func (c *offsetsCall) index() *offsetIndex {
	if c.state.coordinator.partition.Retired {
		return nil
	}
	return c.state.index
}

// isCurrent reports whether a partition is online and has the group's latest offset.
func (c *offsetsCall) isCurrent(p *core.TopicPartition) bool {
	return !c.shard.offline(p) && c.index().deferred(p) == nil
}

// updateIndex records a partition's response, which is already in q.offset.
func (q *offsetRPC) updateIndex() {
	c, o := q.call, q.offset
	x := c.index()
	if x == nil {
		return
	}
	if o.Code == proto.CodePartitionUnavailable || o.Code == proto.CodeStorageError {
		c.procedure.substitute(o)
		return
	}
	if n := x.deferred(partitionOf(o)); n != nil {
		if n.reachable = true; q.epoch < n.epoch {
			return
		}
	}
	switch {
	case o.Code != proto.CodeNone:
	case q.epoch != 0:
		q.recordWrite(x)
	case x.on():
		q.recordRead(x)
	}
}

func (q *offsetRPC) recordWrite(x *offsetIndex) {
	id := partitionOf(q.offset).ID
	if n := x.entry(id); x.changedSince(id, q.changes) || n != nil && n.epoch > q.epoch {
		q.record(entryListed)
	} else if q.call.body.Transaction != nil {
		q.recordStaged(x)
	} else {
		q.record(q.stateOfResult())
	}
}

func (q *offsetRPC) recordRead(x *offsetIndex) {
	o, p := q.offset, partitionOf(q.offset)
	n := x.entry(p.ID)
	// Without a copy, the partition may have a staged offset, which only a stable read waits for.
	final := !x.changedSince(p.ID, q.changes) && (q.call.body.Stable || n != nil && n.state == entryCopied)
	switch state := q.stateOfResult(); {
	case n == nil && state == entryAbsent:
	case n != nil && n.indexedOffset == entryFor(o, state, 0).indexedOffset:
	case final:
		q.record(state)
	case n == nil || n.state == entryCopied:
		q.record(entryListed)
	}
}

// stateOfResult returns the state of an entry for the offset that the partition has confirmed.
func (q *offsetRPC) stateOfResult() entryState {
	switch {
	case !q.mayCopy, q.kind == progress.CommitBeforeLoss: // the partition may have lowered that offset
		return entryListed
	case q.offset.Offset == -1 && q.offset.Metadata == "":
		return entryAbsent
	case q.call.state.coordinator.needsCopy(q.offset):
		return entryCopied
	}
	return entryListed
}

func (q *offsetRPC) record(state entryState) {
	e := q.call.state
	if o := q.offset; q.epoch == 0 && o.Offset != -1 && !e.usedTopics.MayHave(o.Topic.Name) {
		e.useTopics(mail.OnlyTopic(o.Topic.Name))
		e.coordinator.Changed(e)
	}
	e.index.record(partitionOf(q.offset).ID, entryFor(q.offset, state, q.epoch))
	if state == entryListed && e.index.on() && e.coordinator.needsCopy(q.offset) {
		e.index.scheduleRefresh(refreshDelay)
	}
}
