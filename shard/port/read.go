package port

import (
	"errors"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

const (
	// readBytesPerTurn is how much a turn reads before it lets requests and
	// completions through again; readBytesPerPartition is one partition's part of it.
	readBytesPerTurn      = 8 << 20
	readBytesPerPartition = 2 << 20

	_ = uint(readBytesPerPartition - core.AnswerChunkBytesMax)
)

// ReadableAt says why nothing can be read from an offset on.
func (p *Partition) ReadableAt(offset core.Offset, lastEpoch core.LeaderEpoch) *proto.Error {
	if lastEpoch >= 0 {
		at, end, ok := p.Log.Epochs().End(core.Term(lastEpoch), p.Replica.LogEndOffset())
		if ok && (core.LeaderEpoch(at) < lastEpoch || end < offset) {
			err := proto.CodeLogTruncated.Errorf(
				"the log was truncated: the consumer read up to offset %d in leader epoch %d, but epoch %d now ends at offset %d. The messages read past that offset no longer exist",
				offset, lastEpoch, at, end)
			err.Truncation = &proto.Truncation{Epoch: int32(at), EndOffset: int64(end)}
			return err
		}
	}
	// What has expired is passed over, whether it is still there or not: package expiry.
	if offset < p.Replica.LogStartOffset() &&
		(offset < 0 || !p.Topic.Config.RemovesOnlyExpired()) || offset > p.Replica.LogEndOffset() {
		return p.OutOfRange(offset)
	}
	return nil
}

func (p *Partition) OutOfRange(offset core.Offset) *proto.Error {
	earliest, latest := p.Replica.LogStartOffset(), p.HighWatermark()
	err := proto.CodeOffsetOutOfRange.Errorf("offset %d is out of range: partition %d of topic %s starts at offset %d, and its next offset is %d",
		offset, p.Number, p.TopicLabel(), earliest, latest)
	err.Offsets = &proto.OffsetRange{Earliest: int64(earliest), Latest: int64(latest)}
	return err
}

// BeginTurn gives everybody their share of bytes to read again.
func (s *Shard) BeginTurn() { s.reads = 0 }

// BeginReads begins another share of bytes for everybody.
func (s *Shard) BeginReads() { s.turn++ }

// MayReadMore says whether there is something left of the turn's share of bytes.
func (s *Shard) MayReadMore() bool { return s.reads < readBytesPerTurn }

// Spent counts bytes against the turn's and the partition's share.
func (p *Partition) Spent(bytes int) {
	if p.readTurn != p.Shard.turn {
		p.readTurn, p.readBytes = p.Shard.turn, 0
	}
	p.readBytes += bytes
	p.Shard.reads += bytes
}

// Exhausted says that the partition has had its share of the turn.
func (p *Partition) Exhausted() bool {
	return p.readTurn == p.Shard.turn && p.readBytes >= readBytesPerPartition
}

// ReadError is the answer to a read that failed.
func (p *Partition) ReadError(r *segment.Read) *proto.Error {
	if p.Gone {
		return p.WhyGone
	}
	var outside *segment.RangeError
	if errors.As(r.Err, &outside) {
		return p.OutOfRange(r.Offset)
	}
	if errors.Is(r.Err, segment.ErrStoreBusy) {
		return errOverloadedDisk
	}
	err := StorageError(r.Err)
	if err.Code == proto.CodeCorruptRecord {
		err.Text = "topic " + p.TopicLabel() + ", partition " +
			strconv.FormatUint(uint64(p.Number), 10) + ": " + err.Text
		p.Shard.Stats.Corrupt++
		if p.LeaveToOthers() {
			return proto.CodePartitionUnavailable.Errorf("%s; another replica is taking over: try again",
				err.Text)
		}
	}
	return err
}

// LeaveToOthers says of records that cannot be read here whether another voter may have them, and
// asks that it lead. Nobody is told of the damage then: consumers and queues would pass over them.
func (p *Partition) LeaveToOthers() bool {
	p.Unreadable = slices.ContainsFunc(p.Topic.Partitions[p.Number].Voters, p.Replica.IntactOn)
	p.Shard.SawUnreadable = true
	return p.Unreadable
}

// CountRead counts what consumers got.
func (p *Partition) CountRead(r *segment.Read) {
	p.Stats.Expired += int64(r.Hidden)
	p.Stats.MessagesOut += int64(r.Records - r.Hidden)
	p.Stats.BytesOut += int64(r.Bytes)
	p.Shard.Stats.MessagesOut += int64(r.Records - r.Hidden)
	p.Shard.Stats.BytesOut += int64(r.Bytes)
}
