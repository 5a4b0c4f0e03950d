package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Entry is one record batch to append to a log. The batch is Slab.Bytes[Start : Start+Bytes]. Its
// base offset and leader epoch must already be set to the log's EndOffset and Term.
type Entry struct {
	Slab *core.Slab
	// Start must be core.BatchRoomBytes for a batch of at least core.DirectWriteBytesMin, which is
	// written in place.
	Start uint32
	Bytes uint32

	BaseOffset   core.Offset
	Span         uint32 // number of offsets: last offset delta + 1
	MaxTimestamp int64  // greatest record timestamp, in milliseconds
	// RecordsCRC is the CRC-32C of the record area, bytes [61, end) of the batch. It is ignored for
	// batches smaller than core.CombineBytesMin.
	RecordsCRC uint32
	Level      core.Durability
	AppendTime int64 // wall clock, nanoseconds since the Unix epoch
	// Flags are those that the batch's frame must have. See format.FrameTransactional.
	Flags uint16

	// Reserve lets the entry be appended even when the disk is full, and use the journal's reserved
	// space. It is for entries that help to free space.
	Reserve bool
}

func (e *Entry) batch() []byte { return e.Slab.Bytes[e.Start : e.Start+e.Bytes] }

// crc returns the checksum of the whole batch. The broker has modified the 61-byte header, so crc
// computes the header's checksum and combines it with RecordsCRC.
func (e *Entry) crc(batch []byte) uint32 {
	if len(batch) < core.CombineBytesMin {
		return proto.CRC(batch)
	}
	return proto.CRCCombine(proto.CRC(batch[:proto.BatchHeaderBytes]), e.RecordsCRC,
		len(batch)-proto.BatchHeaderBytes)
}
