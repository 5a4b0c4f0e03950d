package shard

import (
	"math"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// partition serves the requests for a topic partition. Its queues and tables are allocated on first
// use.
//
// Invariant: log.StartOffset <= HighWatermark() <= log.EndOffset.
type partition struct {
	partitionState
	local *localReplica // the replica that it serves an epoch for; nil without a cluster
	moved bool          // in machine.moved

	// The write path, in order. Each stage knows only the stages after it.
	inspector inspector
	delayer   delayer
	appender  appender
	acker     acker
	// The read path.
	fetches     fetches
	subscribers subscribers

	trims int // in the commit queue
}

func newPartition(m *Machine, id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := &partition{}
	p.init(m, id, topic, number)
	of := &p.Partition
	p.acker = acker{Partition: of, counts: &m.counts, ackTimeout: ackTimeout{partition: &p.acker}}
	p.appender = appender{partitionState: &p.partitionState, acker: &p.acker, owner: p}
	p.delayer = delayer{Partition: of, appender: &p.appender, acker: &p.acker, delaying: &m.delaying}
	p.inspector = inspector{Partition: of, delayer: &p.delayer, acker: &p.acker, stalled: &m.stalled}
	p.fetches = fetches{Partition: of, shard: &m.fetches, written: &p.acker.written}
	p.subscribers = subscribers{Partition: of, shard: &m.subscriptions}
	return p
}

// begin attaches the log and starts the parts.
func (p *partition) begin(log *segment.Log, writer replica.Replica) {
	p.Log, p.Replica, p.started = log, writer, true
	for _, part := range p.parts {
		part.Start()
	}
}

func (s *partitionState) identity() segment.LogIdentity {
	return Place{Topic: s.Topic, Number: s.Number}.identity()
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

// advance continues the work that waited for a commit, and wakes waiting readers.
func (p *partition) advance() {
	p.producers.durable(p.Replica.CommittedOffset(core.DurabilitySync))
	p.acker.releaseAcks()
	p.Commits.Advance(&p.Replica)
	if p.fetches.wake() {
		p.subscribers.wake()
	}
	for _, part := range p.parts {
		if watcher, ok := part.Part.(port.LogWatcher); ok {
			watcher.LogAdvanced()
		}
	}
}

// RolledBack is called by the log when everything from next onward has been lost.
func (p *partition) RolledBack(_ *segment.Log, next core.Offset, err error) {
	why := port.StorageError(err)
	p.producers.rollback(next)
	p.ids.table.RollBack(next)
	p.acker.failAcks(next, why)
	p.Commits.Advance(&p.Replica)
	p.Commits.Fail(why)
	for _, part := range p.parts {
		if part, ok := part.Part.(interface {
			RollBack(core.Index, *proto.Error)
		}); ok {
			part.RollBack(p.Replica.LastIndex(), why)
		}
	}
	p.machine.counts.RolledBack++
	// Readers beyond the new end get a truncation error.
	p.fetches.truncated(next)
	p.subscribers.truncated()
	p.Advanced(p.Log)
}

// Snapshot appends the derived state at the log's end.
func (p *partition) Snapshot(b []byte) []byte { return p.AppendState(b) }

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
	for _, part := range p.parts {
		if watcher, ok := part.Part.(port.ConfigWatcher); ok {
			watcher.Configured()
		}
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

// retire stops serving for good. Waiting and later requests fail with why.
func (p *partition) retire(why *proto.Error) {
	p.Gone, p.WhyGone = true, why
	p.acker.failAcks(-1, why)
	p.stop(why)
	p.Commits.Fail(why)
	delete(p.machine.partitions, p.ID)
}

// stop fails the requests that are not in the log. At shutdown, the others still get their
// responses while the store stops.
func (p *partition) stop(why *proto.Error) {
	p.inspector.endHeld(why)
	p.fetches.end(why)
	p.subscribers.end(why)
	for i := len(p.parts) - 1; i >= 0 && p.started; i-- {
		p.parts[i].Stop(why)
	}
}

func (m *Machine) newPartition(id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := newPartition(m, id, topic, number)
	m.partitions[id] = p
	return p
}
