package shard

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/read"
)

// partition serves the requests for a topic partition. It works on its own copy of the partition's
// committed state. It is discarded when the topic is deleted, the node loses the leadership, or the
// log loses a write.
//
// Invariant: log.StartOffset <= HighWatermark() <= log.EndOffset.
type partition struct {
	partitionState
	local            *localReplica // the replica that it serves for; nil on a single broker
	advanceQueued    bool          // in machine.advanced
	advancePostponed bool          // in machine.postponed

	// The write path, in order. Each stage knows only the stages after it.
	inspector inspector
	delayer   delayer
	appender  appender
	acker     acker

	readers *read.Partition
	trims   int // in the commit queue
}

func newPartition(m *Machine, id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	p := &partition{}
	p.init(m, id, topic, number)
	of := &p.Partition
	p.acker = acker{Partition: of, counts: &m.counts, traces: &m.traces,
		ackTimeout: ackTimeout{partition: &p.acker}}
	p.appender = appender{partitionState: &p.partitionState, acker: &p.acker, owner: p}
	p.delayer = delayer{Partition: of, appender: &p.appender, acker: &p.acker, delaying: &m.delaying}
	p.inspector = inspector{Partition: of, delayer: &p.delayer, acker: &p.acker,
		checks: &m.checks}
	p.readers = m.reads.NewPartition(of)
	return p
}

// logOptions returns the topic settings that apply to storage.
func logOptions(t *core.Topic) segment.LogOptions {
	bound := func(n int64) int64 {
		if n == math.MaxInt64 {
			return -1
		}
		return n
	}
	c, limits := &t.Config, withoutCopiedRetention(t)
	return segment.LogOptions{
		Durability:     c.Durability,
		FlushNanos:     int64(c.FlushTime),
		FlushBytes:     int64(c.FlushBytes),
		RetentionNanos: bound(int64(limits.EffectiveRetention())),
		TTLNanos:       int64(c.TTL()),
		Mirror:         c.Mirror,
		RetentionBytes: bound(int64(limits.RetentionBytes)),
		Evicts:         !c.RemovesOnlyExpired(),
		SegmentBytes:   int64(limits.SegmentBytes),
		SegmentNanos:   int64(c.SegmentTime),
		Compact:        c.Cleanup.Compacts(),
		AlsoDelete:     c.Cleanup == core.CleanupCompactDelete,

		CompactLagMinNanos: int64(c.CompactionLagMin),
		CompactLagMaxNanos: bound(int64(c.CompactionLagMax)),
		TombstoneNanos:     max(1, int64(c.TombstoneRetention)), // 0 would select the default

		LocalRetentionNanos: bound(int64(c.Remote.LocalRetentionTime)),
		LocalRetentionBytes: bound(int64(c.Remote.LocalRetentionBytes)),
	}
}

// Advanced is called when one of the log's offsets has moved. The work is deferred until the turn is
// flushed, because the log may be in the middle of an operation.
func (p *partition) Advanced(*segment.Log) {
	if !p.advanceQueued {
		p.advanceQueued = true
		p.machine.advanced.Push(p)
	}
}

// advanceCommits notifies the waiters of committed frames for one time slice, and leaves the rest for the next turn. One
// fsync can commit the frames of many turns.
func (p *partition) advanceCommits() {
	if !p.Commits.Step(&p.Replica) {
		return
	}
	for slice := p.machine.BeginSlice(port.ForegroundSlice); p.Commits.Step(&p.Replica); {
		if slice.Over() {
			p.advanceLater()
			return
		}
	}
}

// advanceLater is like Advanced, but for the next turn.
func (p *partition) advanceLater() {
	if !p.advancePostponed {
		p.advancePostponed = true
		p.machine.postponed.Push(p)
	}
}

// advance continues the work that waited for a commit, and wakes waiting readers.
func (p *partition) advance() {
	p.acker.releaseAcks()
	p.advanceCommits()
	p.AdvanceConfirmations()
	p.readers.Wake()
	for _, part := range p.parts {
		if watcher, ok := part.Part.(port.LogWatcher); ok {
			watcher.LogAdvanced()
		}
	}
}

// configured is called after the topic's configuration has changed. It resumes any waiting work
// that the new configuration allows.
func (p *partition) configured() {
	p.readers.Configured()
	p.createWanted()
	for watcher := range each[port.ConfigWatcher](&p.partitionState) {
		watcher.Configured()
	}
	p.Advanced(p.Log) // a lower durability may already be reached
}

// retire stops serving permanently. Waiting and later requests fail with the given error.
func (p *partition) retire(why *proto.Error) {
	p.Retired, p.RetiredErr = true, why
	p.acker.failAcks(why)
	p.stop(why)
	p.Commits.Fail(why)
	p.Confirmations.Fail(why)
	delete(p.machine.partitions, p.ID)
}

// stop fails the requests that have not been appended to the log. At shutdown, requests that are
// already in the log still get their responses while the store stops.
func (p *partition) stop(why *proto.Error) {
	p.machine.intents.FailUnchecked(p.ID, why)
	p.inspector.failParked(why)
	p.readers.End(why)
	for i := len(p.parts) - 1; i >= 0 && p.started; i-- {
		p.parts[i].Stop(why)
	}
}
