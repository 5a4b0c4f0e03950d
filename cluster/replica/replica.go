package replica

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Replica is this node's copy of one partition. The zero value has no log and must not be asked.
//
// Invariant: LogStartOffset <= HighWatermark <= LogEndOffset.
type Replica struct {
	store *segment.Store
	log   *segment.Log
	// replicated is nil on a single broker, where what the log has reached is committed.
	replicated *Replicated
	epoch      core.Term // in which it may append to a replicated log
}

// New makes the only replica of a partition from its open log.
func New(store *segment.Store, log *segment.Log) Replica {
	return Replica{store: store, log: log}
}

// Epoch is the leader epoch of what is appended next.
func (r *Replica) Epoch() core.LeaderEpoch { return core.LeaderEpoch(r.log.Term()) }

// LogStartOffset is the first offset that may be read.
func (r *Replica) LogStartOffset() core.Offset { return r.log.StartOffset() }

// LogEndOffset is the offset of the next record.
func (r *Replica) LogEndOffset() core.Offset { return r.log.EndOffset() }

// LastIndex is the index of the newest entry.
func (r *Replica) LastIndex() core.Index { return r.log.LastIndex() }

// CommittedOffset is below which records are committed at a durability.
func (r *Replica) CommittedOffset(level core.Durability) core.Offset {
	switch {
	case r.replicated == nil:
		return r.log.ReachedOffset(level)
	case level == core.DurabilityNone:
		return r.log.EndOffset()
	case r.waitsForDisk(level):
		return min(r.log.CommitOffset(), r.log.DurableOffset())
	}
	return r.log.CommitOffset()
}

// waitsForDisk says that more is asked for than the replicas of the topic wait for: they commit
// what a majority has written. It has to be on this node's disk as well then.
func (r *Replica) waitsForDisk(level core.Durability) bool {
	return level == core.DurabilitySync && !r.replicated.synced
}

// deposed says that its epoch is over. The log may take entries again, of a later one.
func (r *Replica) deposed() bool {
	return r.replicated != nil && r.epoch != r.log.Promise().Epoch
}

// CommittedIndex is the newest entry that is committed at a durability. What only memory
// holds is no entry yet, so DurabilityNone asks for the same as DurabilityBatch.
func (r *Replica) CommittedIndex(level core.Durability) core.Index {
	switch {
	case r.replicated != nil && r.waitsForDisk(level):
		return r.log.AppliedIndex()
	case r.replicated != nil:
		return r.log.CommitIndex()
	case level == core.DurabilitySync:
		return r.log.DurableIndex()
	}
	return r.log.WrittenIndex()
}

// HighWatermark is below which consumers may read a topic of a durability: of a sync topic
// what is durable, of others what has been written.
func (r *Replica) HighWatermark(level core.Durability) core.Offset {
	return r.CommittedOffset(max(level, core.DurabilityBatch))
}

// Append gives a batch its offsets and the epoch, and takes it into the log. The entry says
// everything else about it. On success the log has taken over a reference to the entry's slab;
// an error leaves everything but those fields of the batch as it was.
func (r *Replica) Append(batch proto.Batch, e *segment.Entry) (base core.Offset, err error) {
	if r.deposed() {
		return 0, segment.ErrLogFollows
	}
	if r.replicated != nil && r.replicated.LacksRoom() {
		return 0, ErrFollowersFull
	}
	base = r.log.EndOffset()
	batch.SetBaseOffset(int64(base))
	batch.SetLeaderEpoch(int32(r.log.Term()))
	e.BaseOffset = base
	return base, r.store.Append(r.log, e)
}

// AppendControl takes an entry without records: what groups and their cursors leave in the log.
// It is taken on a full disk too, since consumers have to get on to make room.
func (r *Replica) AppendControl(payload []byte, level core.Durability) (core.Index, error) {
	if r.deposed() {
		return 0, segment.ErrLogFollows
	}
	if err := r.store.AppendControl(r.log, format.FrameCursor, payload, level, true); err != nil {
		return 0, err
	}
	return r.log.LastIndex(), nil
}

// Solo decides for the logs of a store whose partitions have one replica each.
type Solo struct{}

// Reopened raises the term: who has read what is gone now, or answered for it, can tell by the
// epoch that an offset was used again.
func (Solo) Reopened(s *segment.Store, l *segment.Log) {
	s.Lead(l, l.Term()+1)
}

// Retain agrees.
func (Solo) Retain(s *segment.Store, l *segment.Log, start core.Offset) error {
	return s.MoveStart(l, start)
}

// MoveLogStart deletes the records below an offset. It has happened when LogStartOffset says so.
func (r *Replica) MoveLogStart(before core.Offset) error { return r.store.Trim(r.log, before) }
