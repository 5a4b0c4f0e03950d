package link

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

const (
	batchHeadBytes = 10

	// EntryBytes is the size of an Entry on the wire.
	EntryBytes = 40

	// EntriesMax limits the entries of one batch, so that the size of its head fits in a u16.
	EntriesMax = 1024
)

const _ = uint(1<<16 - 1 - batchHeadBytes - EntriesMax*EntryBytes)

// Entry is the header sent with one entry of a partition's log. If Bytes is zero, there is no log
// entry and the header only carries the commit index. This package interprets no field but Bytes.
type Entry struct {
	Partition core.PartitionID
	Epoch     core.Term // the leader's epoch
	// PreviousTerm and PreviousIndex are those of the entry before it in the log.
	PreviousTerm  core.Term
	PreviousIndex core.Index
	Commit        core.Index
	Bytes         uint32 // size of its storage frame
	Flags         uint32
}

// Entries holds the heads of a batch's entries in wire format.
type Entries []byte

// Len returns the number of entries.
func (e Entries) Len() int { return len(e) / EntryBytes }

// At decodes the entry at index i.
func (e Entries) At(i int) Entry {
	b := e[i*EntryBytes : (i+1)*EntryBytes]
	return Entry{
		Partition:     core.PartitionID(binary.BigEndian.Uint64(b)),
		Epoch:         core.Term(binary.BigEndian.Uint32(b[8:])),
		PreviousTerm:  core.Term(binary.BigEndian.Uint32(b[12:])),
		PreviousIndex: core.Index(binary.BigEndian.Uint64(b[16:])),
		Commit:        core.Index(binary.BigEndian.Uint64(b[24:])),
		Bytes:         binary.BigEndian.Uint32(b[32:]),
		Flags:         binary.BigEndian.Uint32(b[36:]),
	}
}

// Batch holds the entries that a shard sends to a node in one turn. They can be for any number of
// partitions, all on the same destination shard.
type Batch struct {
	Sequence uint64 // counts the batches of a connection, from 1
	To       core.ShardID
	Entries  Entries
	Frames   []byte // the entries' frames, in order and contiguous
	// Cost is the credit that the batch's ack returns.
	Cost int
}

// AppendBatch appends the header and head of a BATCH. The frames of the entries, frameBytes in
// all, follow on the wire.
func AppendBatch(b []byte, sequence uint64, to core.ShardID, entries []Entry,
	frameBytes int) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint64(b, sequence)
	b = binary.BigEndian.AppendUint16(b, uint16(to))
	sum := 0
	for i := range entries {
		e := &entries[i]
		sum += int(e.Bytes)
		b = binary.BigEndian.AppendUint64(b, uint64(e.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(e.Epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(e.PreviousTerm))
		b = binary.BigEndian.AppendUint64(b, uint64(e.PreviousIndex))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Commit))
		b = binary.BigEndian.AppendUint32(b, e.Bytes)
		b = binary.BigEndian.AppendUint32(b, e.Flags)
	}
	core.Assert(sum == frameBytes, "the sizes in a batch's entries must add up to the size of its frames")
	return finish(b, start, KindBatch, frameBytes)
}

// batchTo returns the destination shard of a BATCH.
func batchTo(head []byte) core.ShardID { return core.ShardID(binary.BigEndian.Uint16(head[8:])) }

// decodeBatch decodes a BATCH whose head and frames are contiguous in payload.
func decodeBatch(h Header, payload []byte) (Batch, error) {
	head := payload[:h.HeadBytes]
	b := Batch{
		Sequence: binary.BigEndian.Uint64(head), To: batchTo(head),
		Entries: Entries(head[batchHeadBytes:]), Frames: payload[h.HeadBytes:],
		Cost: h.FrameBytes(),
	}
	if len(b.Entries)%EntryBytes != 0 {
		return b, errTruncatedList(KindBatch)
	}
	sum := uint64(0)
	for i := range b.Entries.Len() {
		sum += uint64(binary.BigEndian.Uint32(b.Entries[i*EntryBytes+32:]))
	}
	if sum != uint64(h.BodyBytes) {
		return b, fmt.Errorf("%w: a BATCH has %d bytes of frames, but its entries add up to %d", ErrProtocol,
			h.BodyBytes, sum)
	}
	return b, nil
}

// errTruncatedList returns the error for a list that ends in the middle of an item.
func errTruncatedList(kind Kind) error {
	return fmt.Errorf("%w: a %s has a list that ends inside an item", ErrProtocol, kinds[kind].name)
}
