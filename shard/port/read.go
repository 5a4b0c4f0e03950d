package port

import (
	"errors"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

const (
	// readBytesPerTurn is how much a turn reads before it yields to requests and completions.
	// readBytesPerPartition is one partition's share of that.
	readBytesPerTurn      = 8 << 20
	readBytesPerPartition = 2 << 20

	_ = uint(readBytesPerPartition - core.ResponseChunkBytesMax)
)

// Read reads record batches. It calls r.Owner when it has finished, possibly before it returns.
//
// Unless r.Uncommitted is set, the batches of aborted transactions are replaced by empty batches,
// and r.Limit must not exceed the stable offset.
//
// Read never waits for the bucket. If it needs records from there, r.Err is a *Download.
func (p *Partition) Read(r *segment.Read) {
	if (p.Manifest != nil || p.Follower) && p.readTiered(r) {
		r.Owner.ReadDone(r)
		return
	}
	if r.Aborted = nil; p.Transactions != nil && !r.Uncommitted {
		r.Aborted = p.Transactions.Aborted()
	}
	if p.Replica.Read(r) {
		if r.AbortedBytes > 0 {
			p.ChargeRead(r.AbortedBytes)
		}
		r.Owner.ReadDone(r)
	}
}

// ServesExpired reports whether a reader gets expired records that are still stored. Kafka clients do, because they
// expect an earliest offset to stay valid until its segment is deleted.
func (p *Partition) ServesExpired(gaps mail.Gaps) bool {
	return gaps.ForKafka() && !p.Topic.Config.RetentionStrict && p.Topic.Config.TTL() == 0
}

// CheckFetchOffset is like CheckReadOffset, but accepts an expired offset that the reader can get.
func (p *Partition) CheckFetchOffset(offset core.Offset, lastEpoch core.LeaderEpoch, gaps mail.Gaps) *proto.Error {
	if offset < p.Replica.LogStartOffset() && p.ServesExpired(gaps) && offset >= p.Replica.ReadableOffset() {
		return nil
	}
	return p.CheckReadOffset(offset, lastEpoch)
}

// CheckReadOffset returns an error if a read cannot start at offset.
func (p *Partition) CheckReadOffset(offset core.Offset, lastEpoch core.LeaderEpoch) *proto.Error {
	if lastEpoch >= 0 {
		epochs := p.Replica.Epochs()
		at, end, ok := epochs.End(core.Term(lastEpoch), p.Replica.LogEndOffset())
		if !ok && lastEpoch > 0 && len(epochs.Starts) > 0 && epochs.Starts[0].Index > 1 {
			// Retention has removed the reader's epoch, which ended no later than the oldest known one began.
			at, end, ok = core.Term(lastEpoch), epochs.Starts[0].Offset, true
		}
		if ok && (core.LeaderEpoch(at) < lastEpoch || end < offset) {
			err := proto.CodeLogTruncated.Errorf(
				"the log was truncated: the consumer read up to offset %d in leader epoch %d, but epoch %d now ends at offset %d. The messages read past that offset no longer exist",
				offset, lastEpoch, at, end)
			err.Truncation = &proto.Truncation{Epoch: int32(at), EndOffset: int64(end)}
			return err
		}
	}
	// An offset before the log start is allowed if its record has expired. A read would have skipped
	// that record anyway. See package expiry.
	if offset < p.Replica.LogStartOffset() && offset < p.ExpiredFrom() || offset > p.Replica.LogEndOffset() {
		return p.OutOfRange(offset)
	}
	return nil
}

// ExpiredFrom returns the offset from which the deleted records count as having outlived the topic's TTL. That includes
// those whose cause is unknown. A reader or a queue group that is before it may have lost records. It is at most the log start.
func (p *Partition) ExpiredFrom() core.Offset {
	if !p.Topic.Config.RemovesOnlyExpired() {
		return p.Replica.LogStartOffset()
	}
	return p.Replica.KnownTrim()
}

func (p *Partition) OutOfRange(offset core.Offset) *proto.Error {
	earliest, latest := p.Replica.LogStartOffset(), p.StableOffset()
	err := proto.CodeOffsetOutOfRange.Errorf("offset %d is out of range: partition %d of topic %s starts at offset %d, and its next offset is %d",
		offset, p.Number, p.TopicLabel(), earliest, latest)
	err.Offsets = &proto.OffsetRange{Earliest: int64(earliest), Latest: int64(latest)}
	return err
}

// BeginTurn resets the turn's read budget.
func (s *Shard) BeginTurn() { s.reads, s.readSlice = 0, TimeSlice{} }

// BeginReads resets every partition's read budget.
func (s *Shard) BeginReads() { s.turn++ }

// MayReadMore reports whether any of the turn's read budget is left.
func (s *Shard) MayReadMore() bool { return s.reads < readBytesPerTurn && !s.readSlice.Over() }

// RenewReadSlice gives the next kind of readers its own time, so that no kind starves another.
func (s *Shard) RenewReadSlice() { s.readSlice = TimeSlice{} }

// ChargeRead charges bytes to the turn's and the partition's read budgets.
func (p *Partition) ChargeRead(bytes int) {
	if p.readTurn != p.Shard.turn {
		p.readTurn, p.readBytes = p.Shard.turn, 0
	}
	p.readBytes += bytes
	s := p.Shard
	if s.readSlice.clock == nil {
		s.readSlice = s.BeginSlice(ForegroundSlice)
	}
	s.reads += bytes
}

// ReadBudgetExhausted reports whether the partition has used up its read budget for this turn.
func (p *Partition) ReadBudgetExhausted() bool {
	return p.readTurn == p.Shard.turn && p.readBytes >= readBytesPerPartition
}

// ReadError returns the protocol error for a failed read.
func (p *Partition) ReadError(r *segment.Read) *proto.Error {
	if p.Retired {
		return p.RetiredErr
	}
	_, outside := errors.AsType[*segment.RangeError](r.Err)
	_, corrupt := errors.AsType[*segment.CorruptError](r.Err)
	if outside || corrupt && r.AlsoExpired && r.Offset < p.Replica.LogStartOffset() { // expired records are not repaired
		return p.OutOfRange(r.Offset)
	}
	if errors.Is(r.Err, segment.ErrStoreBusy) {
		return errOverloadedDisk
	}
	if errors.Is(r.Err, segment.ErrReadFailed) {
		code := proto.CodeStorageError
		if p.FailOverCorruptRead(r) {
			code = proto.CodePartitionUnavailable // clients look for the new leader
		}
		return code.Errorf("topic %s, partition %d: %v; try again", p.TopicLabel(), p.Number, r.Err)
	}
	err := StorageError(r.Err)
	if err.Code == proto.CodeCorruptRecord {
		err.Text = "topic " + p.TopicLabel() + ", partition " +
			strconv.FormatUint(uint64(p.Number), 10) + ": " + err.Text
		p.Shard.Stats.Corrupt++
		if p.FailOverCorruptRead(r) {
			return proto.CodePartitionUnavailable.Errorf("%s; another replica is taking over: try again",
				err.Text)
		}
	}
	return err
}

// GiveUpCorrupt is called for jobs or delayed messages that a read has found corrupt on the last replica. Their segment is
// then quarantined instead of deleted, because the disk may read them again later. It ignores other errors.
func (p *Partition) GiveUpCorrupt(r *segment.Read) {
	if corrupt, ok := errors.AsType[*segment.CorruptError](r.Err); ok && !p.Retired && !p.IntactElsewhere() {
		p.Replica.KeepSegments(corrupt.Start, corrupt.Next)
	}
}

// FailOverCorruptRead is called when a read fails or finds corrupt records. It reports whether another voter
// may have an intact copy, and if so requests a leadership transfer. In that case the caller must
// not report the corruption to clients, because consumers and queues would skip the records.
func (p *Partition) FailOverCorruptRead(r *segment.Read) bool {
	if errors.Is(r.Err, ErrCorruptInBucket) {
		return false // all replicas read the same objects
	}
	p.Unreadable = p.IntactElsewhere()
	p.Shard.SawUnreadable = true
	return p.Unreadable
}

// CountRead counts the records and bytes sent to consumers.
func (p *Partition) CountRead(r *segment.Read) {
	p.Stats.Expired += int64(r.Filtered)
	p.Stats.MessagesOut += int64(r.Records - r.Filtered)
	p.Stats.BytesOut += int64(r.Bytes)
	p.Shard.Stats.MessagesOut += int64(r.Records - r.Filtered)
	p.Shard.Stats.BytesOut += int64(r.Bytes)
	if r.Bytes > 0 { // idle consumers keep reading
		p.CountWork(OperationWork + int64(r.Bytes))
	}
}
