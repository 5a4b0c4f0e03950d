package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// Native clients read and write offsets directly in the partitions. This file keeps them and the
// offsetIndex consistent.

// fenceForClient fences the group, and returns the epoch for a client that doesn't join. No assignment can
// withhold a partition from that client, so it gets a guarded epoch if a commit is deferred.
func (e *groupState) fenceForClient() int64 {
	e.Fence(e.coordinator.stampMillis())
	if e.index.hasDeferred() {
		e.LastEpoch = progress.NextGuardedEpoch(e.LastEpoch)
		e.Epoch = e.LastEpoch
	}
	e.fenceEpoch = e.Epoch
	return e.Epoch
}

// OffsetReset handles mail.MessageOffsetReset.
func (c *Coordinator) OffsetReset(r *mail.Message) {
	reset, ok := progress.ParseReset(r.Body)
	e := c.ByName[r.Group]
	switch {
	case !ok:
		c.shard().RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeMalformedRequest})
		return
	case c.overloaded():
		return // the partition sends it again
	case e != nil:
		if e.useTopics(reset.Topics); e.Dirty {
			c.Changed(e)
		}
		if e.hasNoOffsets {
			e.startIndex()
		}
		x := e.index
		if n := x.entry(reset.Partition); n != nil && n.state == entryDeferred {
			code := proto.CodePartitionUnavailable
			if n.epoch >= r.OwnerEpoch() {
				code = proto.CodeStaleEpoch
			}
			c.shard().RespondToRPC(r.From, r.RequestID, mail.Message{Code: code})
			return
		}
		if x != nil {
			x.record(reset.Partition, indexEntry{indexedOffset: indexedOffset{state: entryListed},
				partition: topicPartition{reset.Topic, int32(reset.Number)}, epoch: r.OwnerEpoch()})
			x.scheduleRefresh(refreshDelay)
		}
	}
	c.reply(&mail.Request{}, e, port.CallerOf(r), nil)
}

// Takeover handles mail.MessageTakeover. The client may have its epoch from a fence, and never join.
func (c *Coordinator) Takeover(r *mail.Message) {
	e := c.ByName[r.Group]
	if e == nil || e.deletion != nil && e.deletion.deleting {
		c.FindGroup(r)
		return
	}
	e.joinPause.extend(c.shard().Now)
	e.stopIndex()
	if e.useTopics(r.Topics()); e.Dirty {
		c.Changed(e)
	}
	if !c.overloaded() {
		c.reply(&mail.Request{}, e, port.CallerOf(r), nil)
	}
}

// nativeAssignment returns an SDK consumer's assignment.
func (e *groupState) nativeAssignment(m *Member) proto.GroupAssignment {
	return e.withhold(assignment(e.Group, m))[0]
}

// withhold removes the partitions with a deferred commit from assignments, because an SDK consumer would start
// at the partition's older offset.
func (e *groupState) withhold(assignments ...proto.GroupAssignment) []proto.GroupAssignment {
	if e.index == nil || len(e.index.entries) == 0 {
		return assignments
	}
	withheld := make(map[topicPartition]bool)
	for _, n := range e.index.entries {
		withheld[n.partition] = n.state == entryDeferred
	}
	for k := range assignments {
		a := &assignments[k]
		for i := range a.Topics {
			t := &a.Topics[i]
			t.Partitions = slices.DeleteFunc(t.Partitions, func(p proto.AssignedPartition) bool {
				return withheld[topicPartition{t.TopicID, int32(p.Partition)}]
			})
		}
		a.Topics = slices.DeleteFunc(a.Topics, func(t proto.AssignedTopic) bool { return len(t.Partitions) == 0 })
	}
	return assignments
}

// releaseWithheld sends a new assignment to the SDK consumer from which a partition was withheld, if any.
func (e *groupState) releaseWithheld(p topicPartition) {
	if m := e.partition(p).Holder; m != nil && m.consumer == nil && !e.index.on() {
		m.Version = e.nextEpoch()
		e.coordinator.Changed(e)
	}
}
