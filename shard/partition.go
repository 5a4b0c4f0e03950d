package shard

import (
	"math"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// partition is this shard's replica of a topic partition. An idle partition costs only this struct,
// because queues and tables are allocated on first use.
//
// Invariant: log.StartOffset <= HighWatermark() <= log.EndOffset.
type partition struct {
	port.Partition
	machine *Machine
	local   *localReplica // the replica that it serves an epoch for; nil without a cluster
	moved   bool          // in machine.moved

	// The write path: checks, delayed batches, the log, then acks. Each stage knows only the stages
	// after it.
	inspector
	// The read path.
	fetches     fetches
	subscribers subscribers
	trims       trims

	cursors *group.Cursors   // nil while no group reads the partition
	queues  *queue.Partition // nil while no queue group reads the partition
	// coordinator manages groups. It is set only on partitions of core.GroupsTopic.
	coordinator      *group.Coordinator
	deadLetterWrites []deadLetterWrite
	// The error from a frame that could not be replayed. It is checked after recovery.
	replayErr error
}

func newPartition(m *Machine, id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := &partition{machine: m,
		Partition: port.Partition{Shard: &m.Shard, ID: id, Topic: topic, Number: number}}
	if topic.Name == core.GroupsTopic {
		p.coordinator = m.groups.NewCoordinator(&p.Partition)
	}
	of := &p.Partition
	p.inspector.Partition, p.inspector.counts, p.ackTimeout.partition = of, &m.counts, &p.acker
	p.producers.expiry = int64(m.Options.ProducerExpiry)
	p.owner, p.coordinated = p, p.coordinator != nil
	p.delaying, p.stalled = &m.delaying, &m.stalled
	p.fetches = fetches{Partition: of, shard: &m.fetches, written: &p.written}
	p.subscribers = subscribers{Partition: of, shard: &m.subscriptions}
	p.trims.Partition = of
	p.scheduler = m.schedules.NewScheduler(of)
	p.ids = messageIDs{partition: of, budget: &m.ids}
	return p
}

// begin attaches the log and starts the components that need it. Recoveries may run concurrently,
// and touch only their own partition.
func (p *partition) begin(log *segment.Log, writer replica.Replica) {
	p.Log, p.Replica = log, writer
	if p.cursors != nil {
		p.cursors.List()
		if p.cursors.Table.Queues() > 0 {
			p.queuesFor().Begin()
		}
	}
	if p.coordinator != nil {
		p.coordinator.Start()
	}
	if p.scheduler != nil {
		p.scheduler.Start()
	}
}

// cursorsFor returns the partition's group cursors, creating them on first use.
func (p *partition) cursorsFor() *group.Cursors {
	if p.cursors == nil {
		p.cursors = p.machine.groups.NewCursors(&p.Partition)
	}
	return p.cursors
}

// queuesFor returns the partition's queue group state, creating it on first use.
func (p *partition) queuesFor() *queue.Partition {
	if p.queues == nil {
		p.queues = p.machine.queues.NewPartition(&p.Partition, p.cursorsFor())
	}
	return p.queues
}

func (p *partition) identity() segment.LogIdentity {
	return Place{Topic: p.Topic, Number: p.Number}.identity()
}

// logOptions returns the topic settings that apply to storage.
func logOptions(c core.TopicConfig) segment.LogOptions {
	bound := func(n int64) int64 {
		if n == math.MaxInt64 {
			return -1
		}
		return n
	}
	return segment.LogOptions{
		Durability:     c.Durability,
		FlushNanos:     int64(c.FlushTime),
		FlushBytes:     int64(c.FlushBytes),
		RetentionNanos: bound(int64(c.KeptFor())),
		TTLNanos:       int64(c.TTL()),
		RetentionBytes: bound(int64(c.RetentionBytes)),
		SegmentBytes:   int64(c.SegmentBytes),
		SegmentNanos:   int64(c.SegmentTime),
		Compact:        c.Cleanup.Compacts(),
		AlsoDelete:     c.Cleanup == core.CleanupCompactDelete,

		CompactLagMinNanos: int64(c.CompactionLagMin),
		CompactLagMaxNanos: bound(int64(c.CompactionLagMax)),
		TombstoneNanos:     max(1, int64(c.TombstoneRetention)), // 0 would select the default
	}
}

// Advanced is called by the log when an offset has moved. The work is deferred until the turn is
// flushed, because the log may be in the middle of an operation.
func (p *partition) Advanced(*segment.Log) {
	if !p.moved {
		p.moved = true
		p.machine.moved.Push(p)
	}
}

// advance responds to finished produces and trims, and wakes waiting readers.
func (p *partition) advance() {
	p.producers.durable(p.Replica.CommittedOffset(core.DurabilitySync))
	p.releaseAcks()
	p.trims.advance()
	if p.cursors != nil {
		p.cursors.Advance()
	}
	p.ackDeadLetters()
	if p.coordinator != nil {
		p.coordinator.Advance()
	}
	if p.scheduler != nil {
		p.scheduler.Advance()
	}
	if p.fetches.wake() {
		p.subscribers.wake()
	}
	if p.queues != nil {
		p.queues.Wake()
	}
}

// RolledBack is called by the log when everything from next onward has been lost.
func (p *partition) RolledBack(_ *segment.Log, next core.Offset, err error) {
	p.producers.rollback(next)
	p.ids.table.RollBack(next)
	p.failAcks(next, port.StorageError(err))
	// Durable trims have already had a response, or get one when retried.
	p.trims.end(port.StorageError(err))
	if p.cursors != nil {
		p.cursors.RollBack(port.StorageError(err))
	}
	if p.queues != nil {
		p.queues.Truncate(next)
	}
	p.failDeadLetters(next, port.StorageError(err))
	if p.coordinator != nil {
		p.coordinator.RollBack(p.Replica.LastIndex(), port.StorageError(err))
	}
	if p.scheduler != nil {
		p.scheduler.RollBack(port.StorageError(err))
	}
	p.machine.counts.RolledBack++
	// Readers beyond the new end get a truncation error.
	p.fetches.truncated(next)
	p.subscribers.truncated()
	p.Advanced(p.Log)
}

// Excerpt appends the part of a frame that Replay needs. For a data frame, that is the headers of
// batches with a producer ID or attributes, plus the message IDs of the latter.
func (p *partition) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if h.Kind != format.FrameData {
		return append(b, payload...)
	}
	for len(payload) > 0 {
		batch, rest, err := proto.NextBatch(payload)
		core.Assert(err == nil, "a log replay must return whole batches")
		if batch.HasAttributes() {
			b = p.ids.appendExcerpt(append(b, batch[:proto.BatchHeaderBytes]...), batch)
		} else if batch.ProducerID() != proto.ProducerIDNone {
			b = append(b, batch[:proto.BatchHeaderBytes]...)
		}
		payload = rest
	}
	return b
}

// Replay rebuilds the state that appending the frame produced.
func (p *partition) Replay(h *format.FrameHeader, excerpt []byte) {
	switch {
	case format.IsRestored(h, excerpt):
		p.restored(core.LeaderEpoch(h.Term).Era())
		return
	case h.Kind == format.FrameCursor && p.coordinator != nil:
		if p.replayErr == nil {
			p.replayErr = p.coordinator.Replay(excerpt)
		}
		return
	case h.Kind == format.FrameCursor && p.scheduler != nil:
		if p.replayErr == nil {
			p.replayErr = p.scheduler.Table.Apply(excerpt)
		}
		return
	case h.Kind == format.FrameCursor:
		if err := p.cursorsFor().Replay(h, excerpt); p.replayErr == nil {
			p.replayErr = err
		}
		return
	case h.Kind != format.FrameData:
		return
	}
	for len(excerpt) > 0 {
		batch := proto.Batch(excerpt[:proto.BatchHeaderBytes])
		if excerpt = excerpt[proto.BatchHeaderBytes:]; batch.HasAttributes() {
			excerpt = p.ids.replay(batch, excerpt, h.AppendTime)
		}
		if b := producedBatchOf(batch); batch.ProducerID() != proto.ProducerIDNone {
			p.producers.append(b, core.Offset(batch.BaseOffset()), h.AppendTime)
		}
	}
}

// configure applies a changed topic configuration.
func (p *partition) configure(topic *core.Topic) {
	p.Topic = topic
	if p.Log != nil {
		p.machine.Store.SetOptions(p.Log, logOptions(topic.Config))
		p.configured()
	}
}

// configured resumes work that the new configuration may allow.
func (p *partition) configured() {
	p.fetches.configured()
	if p.queues != nil {
		p.queues.RetryDeadLetters()
		p.queues.Wake() // a larger window, or more attempts
	}
	p.Advanced(p.Log) // a lower durability may already be reached
}

// drop deletes the partition on a standalone broker.
func (p *partition) drop() {
	p.retire(p.deleted())
	if p.Log != nil {
		p.machine.Store.DropLog(p.Log, func() {})
	}
}

func (p *partition) deleted() *proto.Error {
	return proto.CodeUnknownTopic.Errorf("topic %s was deleted", p.TopicLabel())
}

// retire stops serving. Waiting and later requests fail with why.
func (p *partition) retire(why *proto.Error) {
	p.end(why)
	p.Gone, p.WhyGone = true, why
	p.machine.groups.Drop(p.cursors)
	p.machine.queues.Drop(p.queues)
	delete(p.machine.partitions, p.ID)
}

// stop fails the requests that wait for data. Acks are still sent while the store stops.
func (p *partition) stop() {
	p.endReaders(port.ErrShuttingDown)
	p.endHeld(port.ErrShuttingDown)
	if p.coordinator != nil {
		p.coordinator.End(port.ErrShuttingDown)
	}
}

// end fails all waiting requests.
func (p *partition) end(err *proto.Error) {
	p.failAcks(-1, err)
	p.endHeld(err)
	p.endReaders(err)
	p.trims.end(err)
	if p.cursors != nil {
		p.cursors.Fail(err)
	}
	p.failDeadLetters(-1, err)
	if p.coordinator != nil {
		p.coordinator.Retire(err)
	}
}

func (p *partition) endReaders(err *proto.Error) {
	p.fetches.end(err)
	p.subscribers.end(err)
	if p.queues != nil {
		p.queues.End(err)
	}
	if p.scheduler != nil {
		p.scheduler.End(err)
	}
}

func (m *Machine) newPartition(id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := newPartition(m, id, topic, number)
	m.partitions[id] = p
	return p
}
