package object

import (
	"fmt"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// HeaderBytes is the size of an object's header.
	HeaderBytes = 4096
	// BlockBytes is the most that a block holds, unless it is a single frame.
	BlockBytes = 1 << 20
	// DataBytes is the most that an object's blocks hold, unless they are a single frame.
	DataBytes = 16 << 20
	// BlocksMax is the number of blocks that a header has room for.
	BlocksMax = 128

	blockEntryBytes = 28

	// The topic's ID is at the end of the header, where release 0.3 writes zeros and reads nothing.
	topicAt = HeaderBytes - crcBytes - len(core.TopicID{})

	_ = uint(topicAt - identityBytes - 18 - BlocksMax*blockEntryBytes)
)

// Header describes an object's blocks. It has at least one.
type Header struct {
	Topic           core.TopicID // zero in the objects of release 0.3
	Partition       core.PartitionID
	Name            Name
	Base            core.Offset
	FirstAppendTime int64
	Blocks          []Block
}

// Block describes consecutive frames of an object.
type Block struct {
	// Base and Next are its offsets. Each block begins where the previous one ends.
	Base, Next core.Offset
	// Position and End are its bytes in the object.
	Position, End int64
	// MaxTimestamp is the greatest record timestamp in milliseconds. It is format.TimestampNone only if
	// all of the block's offsets were aborted, so that readers can skip it without a download.
	MaxTimestamp int64
	// LastAppendTime is the latest append time of its frames, in Unix nanoseconds.
	LastAppendTime int64
}

// Bytes returns the block's size.
func (b *Block) Bytes() int { return int(b.End - b.Position) }

// Find returns the position in Blocks of the first block that ends after an offset.
func (h *Header) Find(offset core.Offset) int {
	return sort.Search(len(h.Blocks), func(i int) bool { return h.Blocks[i].Next > offset })
}

// Entry returns the manifest's entry for the object, once it is stored under a cluster's prefix.
func (h *Header) Entry(cluster string) Entry {
	size := h.Blocks[len(h.Blocks)-1].End
	e := Entry{Cluster: cluster, Name: h.Name, Base: h.Base, Size: size, RecordBytes: size - HeaderBytes,
		MaxTimestamp: format.TimestampNone, FirstAppendTime: h.FirstAppendTime}
	for _, b := range h.Blocks {
		e.MaxTimestamp = max(e.MaxTimestamp, b.MaxTimestamp)
		e.LastAppendTime = max(e.LastAppendTime, b.LastAppendTime)
	}
	return e
}

// put encodes the header into the first HeaderBytes of dst.
func (h *Header) put(dst []byte) {
	clear(dst[:HeaderBytes])
	b := appendIdentity(dst[:0], objectMagic, h.Partition, h.Name)
	b = be.AppendUint16(appendInt(appendInt(b, h.Base), h.FirstAppendTime), uint16(len(h.Blocks)))
	for _, k := range h.Blocks {
		b = be.AppendUint32(appendInt(b, k.Next), uint32(k.End))
		b = appendInt(appendInt(b, k.MaxTimestamp), k.LastAppendTime)
	}
	copy(dst[topicAt:], h.Topic[:])
	be.PutUint32(dst[HeaderBytes-crcBytes:], proto.CRC(dst[:HeaderBytes-crcBytes]))
}

// ParseHeader decodes the header at the start of b, and verifies that it belongs to the object that
// a partition's entry describes.
func ParseHeader(b []byte, id core.PartitionID, e *Entry) (*Header, error) {
	if len(b) < HeaderBytes {
		return nil, fmt.Errorf("%w: the object ends after %d bytes", ErrCorrupt, len(b))
	}
	name := e.StoredName()
	d, err := unseal(b[:HeaderBytes], objectMagic, id, name)
	if err != nil {
		return nil, err
	}
	h := &Header{Topic: core.TopicID(b[topicAt:]), Partition: id, Name: name, Base: d.offset(), FirstAppendTime: d.i64()}
	last := Block{Next: h.Base, End: HeaderBytes}
	for n := d.U16(); n > 0; n-- {
		last = Block{Base: last.Next, Position: last.End, Next: d.offset(), End: int64(d.U32()),
			MaxTimestamp: d.i64(), LastAppendTime: d.i64()}
		if d.Failed || last.Next <= last.Base || last.Bytes() < format.FrameHeaderBytes ||
			last.Bytes() > core.SlabBytesMax {
			return nil, fmt.Errorf("%w: block %d is invalid", ErrCorrupt, len(h.Blocks))
		}
		h.Blocks = append(h.Blocks, last)
	}
	if len(h.Blocks) == 0 || h.Base != e.Base || last.Next != name.Next || last.End != e.Size {
		return nil, fmt.Errorf("%w: it has offsets [%d, %d) in %d bytes, but the manifest lists [%d, %d) in %d bytes",
			ErrForeign, h.Base, last.Next, last.End, e.Base, name.Next, e.Size)
	}
	return h, nil
}

// Verify checks that data is exactly the block's frames, and that all of them are intact.
func (b *Block) Verify(data []byte, id core.PartitionID) error {
	if len(data) != b.Bytes() {
		return fmt.Errorf("%w: a block has %d bytes instead of %d", ErrCorrupt, len(data), b.Bytes())
	}
	next := b.Base
	for len(data) > 0 {
		h, payload, err := b.ParseFrame(data, id, next)
		if err != nil {
			return err
		}
		data, next = data[format.FrameHeaderBytes+len(payload):], h.Next()
	}
	if next != b.Next {
		return fmt.Errorf("%w: a block ends at offset %d instead of %d", ErrCorrupt, next, b.Next)
	}
	return nil
}

// ParseFrame verifies the block's frame at the start of data, which must not begin below the offset
// from. If only the payload is corrupt, the error wraps format.ErrFramePayload and the returned
// header is valid. The error wraps ErrForeign if an intact frame doesn't belong in the block.
func (b *Block) ParseFrame(data []byte, id core.PartitionID, from core.Offset) (format.FrameHeader, []byte, error) {
	h, payload, err := format.ParseFrame(data)
	if err != nil && err != format.ErrFramePayload {
		return h, nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if h.Kind != format.FrameData || h.Partition != id || h.BaseOffset < from || h.Next() > b.Next ||
		h.Next() <= h.BaseOffset {
		return h, nil, fmt.Errorf("%w: the block for offsets [%d, %d) has offsets [%d, %d) of partition ID %d",
			ErrForeign, b.Base, b.Next, h.BaseOffset, h.Next(), h.Partition)
	}
	if err != nil || !batchesFit(&h, payload) {
		return h, nil, fmt.Errorf("%w: %w", ErrCorrupt, format.ErrFramePayload)
	}
	return h, payload, nil
}

// batchesFit reports whether a payload is whole batches, in order, within the frame's offsets.
func batchesFit(h *format.FrameHeader, payload []byte) bool {
	for next := int64(h.BaseOffset); len(payload) > 0; {
		batch, rest, err := proto.NextBatch(payload)
		if err != nil || batch.BaseOffset() < next || batch.NextOffset() <= next ||
			batch.NextOffset() > int64(h.Next()) {
			return false
		}
		payload, next = rest, batch.NextOffset()
	}
	return true
}
