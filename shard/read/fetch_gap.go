package read

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Some Kafka clients don't move their position past an empty batch at the end of a response. They
// fetch it again in a busy loop, or never reach the end offset that they are waiting for. All of them
// pass a control batch, because Kafka ends every transaction with one.

// endsInGap reports whether a read's last batch is empty, or whether it has found only a final gap.
func endsInGap(r *segment.Read, end core.Offset) bool {
	if r.Bytes == 0 {
		return isFinalGap(r, end)
	}
	last := r.Slices[len(r.Slices)-1]
	return mayEndInEmptyBatch(last) && bytesWithRecords(last) < len(last)
}

// isFinalGap reports whether a read has reached the given end of the partition without finding a
// batch, as happens after compaction.
func isFinalGap(r *segment.Read, end core.Offset) bool {
	return r.Bytes == 0 && r.Err == nil && r.Offset < r.Next && r.Next >= end
}

// showFinalGap gives a native consumer an empty batch if compaction has removed the batches that
// transactions left at the end of the partition. Its position would otherwise never reach the end. A
// partition that was restored from the bucket can have such a gap without any transaction state.
func showFinalGap(p *port.Partition, r *segment.Read) {
	if (p.Transactions != nil || p.Manifest != nil) && !p.Retired && isFinalGap(r, p.StableOffset()) {
		epoch := epochAt(p, r.Next-1)
		r.Replace(proto.AppendEmptyBatch(nil, int64(r.Offset), int64(r.Next), int32(epoch)))
		r.Term = core.Term(epoch)
	}
}

// mayEndInEmptyBatch saves most reads a walk through their batches. An empty batch is only a header,
// and its last field is a record count of 0.
func mayEndInEmptyBatch(batches []byte) bool {
	if len(batches) < proto.BatchHeaderBytes {
		return false
	}
	tail := batches[len(batches)-proto.BatchHeaderBytes:]
	return format.BatchCount(tail) == 0 && format.BatchLength(tail) == proto.BatchHeaderBytes
}

// endWithControlBatch replaces the empty batches at the end of a read with a control batch at the
// read's last offset.
func endWithControlBatch(r *segment.Read, epoch core.LeaderEpoch) {
	for len(r.Slices) > 0 {
		i := len(r.Slices) - 1
		kept := bytesWithRecords(r.Slices[i])
		r.Bytes -= len(r.Slices[i]) - kept
		if kept > 0 {
			r.Slices[i] = r.Slices[i][:kept]
			break
		}
		r.Slices[i], r.Slices = nil, r.Slices[:i]
	}
	control := commitBatch(r.Next-1, r.Next, epoch)
	r.Slices, r.Bytes = append(r.Slices, control), r.Bytes+len(control)
	if len(r.Slices) > core.ResponseSlicesMax {
		r.Replace(bytes.Join(r.Slices, nil))
	}
}

// coverHiddenGap replaces a read that has no records with a batch that moves the client to the end of
// the read. kafka-go and kafka-python 2.0 deliver control records to the application, so the batch's
// record lies just before the client's position. Clients skip that record and continue after the batch,
// as they do when compaction has removed the rest of a batch.
func (f *fetch) coverHiddenGap(r *segment.Read) {
	base := f.requested - 1
	r.Next = min(r.Next, base+math.MaxInt32)
	r.Replace(commitBatch(base, r.Next, epochAt(f.partition.Partition, r.Next-1)))
	f.waitExpired = true // kafka-go ignores the end of a batch that arrives after the whole wait
}

// bytesWithRecords returns the length of batches without the empty batches at its end.
func bytesWithRecords(batches []byte) (n int) {
	for rest := batches; len(rest) > 0; {
		batch, after, err := proto.NextBatch(rest)
		core.Assert(err == nil, "a log read must return whole batches")
		if rest = after; batch.Count() > 0 {
			n = len(batches) - len(rest)
		}
	}
	return n
}

// commitBatch returns a Kafka control batch that commits a transaction of producer 0. It affects no
// records, because clients never receive a batch that is flagged as transactional. The batch has the
// offsets [base, next), and its record has the first of them.
func commitBatch(base, next core.Offset, leaderEpoch core.LeaderEpoch) []byte {
	const (
		transactionalControl = 0x30
		crcAt, attributesAt  = 17, 21
		lengthUncounted      = 12
		// length 16, attributes, two deltas | key: version 0, type 1 (commit) | value: version 0,
		// coordinator epoch 0 | no headers
		record = "\x20\x00\x00\x00" + "\x08\x00\x00\x00\x01" + "\x0c\x00\x00\x00\x00\x00\x00" + "\x00"
		size   = proto.BatchHeaderBytes + len(record)
	)
	be := binary.BigEndian
	b := be.AppendUint64(make([]byte, 0, size), uint64(base))
	b = be.AppendUint32(b, uint32(size-lengthUncounted))
	b = be.AppendUint32(b, uint32(leaderEpoch))
	b = append(b, 2, 0, 0, 0, 0) // magic, and room for the checksum
	b = be.AppendUint16(b, transactionalControl)
	b = be.AppendUint32(b, uint32(next-1-base))
	b = append(b, make([]byte, 8+8+8+2)...) // timestamps, producer ID and epoch
	b = be.AppendUint32(b, math.MaxUint32)  // no sequence
	b = append(be.AppendUint32(b, 1), record...)
	be.PutUint32(b[crcAt:], proto.CRC(b[attributesAt:]))
	return b
}
