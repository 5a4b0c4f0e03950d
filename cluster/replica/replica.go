package replica

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Replica is this node's copy of one partition. The zero value has no log and must not be used.
//
// Invariant: LogStartOffset <= HighWatermark <= LogEndOffset.
type Replica struct {
	store *segment.Store
	log   *segment.Log
	// replicated is nil on a single broker, where an entry is committed once the log has stored it.
	replicated *Replicated
	epoch      core.Term // the epoch in which it may append to a replicated log

	failedExports failedReads
}

// New returns the only replica of a partition, given its open log.
func New(store *segment.Store, log *segment.Log) Replica {
	return Replica{store: store, log: log}
}

// Epoch returns the leader epoch of the next append.
func (r *Replica) Epoch() core.LeaderEpoch { return core.LeaderEpoch(r.log.Term()) }

// LogStartOffset is the first offset that may be read.
func (r *Replica) LogStartOffset() core.Offset { return r.log.StartOffset() }

// KnownTrim is the offset up to which a trim or retention is known to have deleted records, regardless of a TTL.
func (r *Replica) KnownTrim() core.Offset { return r.log.KnownTrim() }

// ReadableOffset is the first offset that a read of expired records can get.
func (r *Replica) ReadableOffset() core.Offset { return r.log.ReadableOffset() }

// LogEndOffset is the offset of the next record.
func (r *Replica) LogEndOffset() core.Offset { return r.log.EndOffset() }

// LastIndex is the index of the newest entry.
func (r *Replica) LastIndex() core.Index { return r.log.LastIndex() }

// CommittedOffset returns the offset below which records are committed at a durability level.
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

// waitsForDisk reports whether a request asks for fsync on a topic that does not use it. Such a
// topic commits an entry once a majority has written it, without fsync. The request must therefore
// also wait for this node's fsync.
func (r *Replica) waitsForDisk(level core.Durability) bool {
	return level == core.DurabilitySync && !r.replicated.synced
}

// deposed reports whether r's epoch is over. The log may already accept entries of a later one.
func (r *Replica) deposed() bool {
	return r.replicated != nil && r.epoch != r.log.Promise().Epoch
}

// CommittedIndex returns the last index committed at a durability level. Data that is only in
// memory is not an entry yet, so DurabilityNone is treated as DurabilityBatch.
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

// AppliedIndex returns the last index that is committed and fsynced on this node.
func (r *Replica) AppliedIndex() core.Index { return r.log.AppliedIndex() }

// HighWatermark returns the offset below which consumers may read: committed records that are
// fsynced on a sync topic, or written on any other.
func (r *Replica) HighWatermark(level core.Durability) core.Offset {
	return r.CommittedOffset(max(level, core.DurabilityBatch))
}

// Append assigns a batch its offsets and epoch, and appends it to the log as described by e. On
// success, the log takes over a reference to e's slab (its buffer). On error, nothing has changed
// except possibly the offsets and epoch that were assigned.
func (r *Replica) Append(batch proto.Batch, e *segment.Entry) (base core.Offset, err error) {
	if r.deposed() {
		return 0, segment.ErrNotLeader
	}
	if r.replicated != nil && r.replicated.LacksRoom() {
		return 0, ErrFollowersFull
	}
	return r.append(batch, e)
}

// LacksRoom reports whether Append would fail because disks are full.
func (r *Replica) LacksRoom() bool {
	return r.store.Full() || r.replicated != nil && r.replicated.LacksRoom()
}

// AppendDelivery is like Append, but may use segment.Store.DeliveryRoom on full disks. A single broker
// doesn't, because the destination is on the same disk.
func (r *Replica) AppendDelivery(batch proto.Batch, e *segment.Entry) (base core.Offset, err error) {
	bytes := int64(format.FrameHeaderBytes + len(batch))
	if r.replicated == nil || r.deposed() || !r.LacksRoom() || r.replicated.lacksRoomFor(bytes) ||
		r.store.Full() && r.store.DeliveryRoom() < bytes {
		return r.Append(batch, e)
	}
	e.Reserve = r.store.Full()
	if base, err = r.append(batch, e); err == nil {
		r.replicated.useDeliveryRoom(bytes)
	}
	return base, err
}

func (r *Replica) append(batch proto.Batch, e *segment.Entry) (base core.Offset, err error) {
	base = r.log.EndOffset()
	batch.SetBaseOffset(int64(base))
	batch.SetLeaderEpoch(int32(r.log.Term()))
	e.BaseOffset = base
	return base, r.store.Append(r.log, e)
}

// AppendControl appends an entry without records, such as a group's state or cursor. It is accepted
// even on a full disk, because consumers must make progress to free space.
func (r *Replica) AppendControl(kind format.FrameKind, payload []byte,
	level core.Durability) (core.Index, error) {
	if r.deposed() {
		return 0, segment.ErrNotLeader
	}
	if err := r.store.AppendControl(r.log, kind, payload, level, true); err != nil {
		return 0, err
	}
	return r.log.LastIndex(), nil
}

// Standalone is the policy for a store whose partitions have one replica each.
type Standalone struct{}

// Reopened raises the log's term, which clients see as the leader epoch. The log may have lost
// entries. A client that read them can tell from the new epoch that their offsets were reused.
func (Standalone) Reopened(s *segment.Store, l *segment.Log) {
	s.SetTerm(l, l.Term()+1)
}

// Retain advances the log start to the offset that retention has chosen.
func (Standalone) Retain(s *segment.Store, l *segment.Log, start core.Offset) error {
	return s.SetLogStart(l, start)
}

// MoveLogStart deletes the records below an offset. LogStartOffset moves when AppliedIndex reaches
// the returned index.
func (r *Replica) MoveLogStart(before core.Offset) (core.Index, error) {
	err := r.store.Trim(r.log, before)
	return r.log.TrimIndex(), err
}
