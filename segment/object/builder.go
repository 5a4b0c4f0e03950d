package object

import (
	"cmp"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// timestampOldest is the MaxTimestamp of a block that has no records, but that readers must not skip.
const timestampOldest = format.TimestampNone + 1

// Builder writes one object into its caller's buffers. It copies every byte, so it belongs on a
// worker.
type Builder struct {
	Topic     core.TopicID
	Partition core.PartitionID
	// Base is the offset at which the previous object ends, or the log start. If the first frame
	// begins later, the offsets before it read as corrupt.
	Base core.Offset
	// Buffers receive the object's bytes in order, and a frame may span several. The first holds at
	// least HeaderBytes. The caller may append more between calls.
	Buffers [][]byte
	// BlockBytes and DataBytes lower the limits of the same name, if they are not 0.
	BlockBytes, DataBytes int

	// Last is the header of the last frame that was added or skipped.
	Last format.FrameHeader
	// Full is set when a frame didn't fit because the object has reached its limit.
	Full bool

	header     Header
	buffer, at int // where the next byte goes
}

// Empty reports whether no frame with offsets has been added. An empty object cannot be finished.
func (b *Builder) Empty() bool { return len(b.header.Blocks) == 0 }

// Size returns the object's size so far, including its header.
func (b *Builder) Size() int {
	if b.Empty() {
		return HeaderBytes
	}
	return int(b.header.Blocks[len(b.header.Blocks)-1].End)
}

// Add adds a verified frame without the batches that the filter hides. It skips a frame that has no
// offsets after Base. If the frame doesn't fit, Add returns false, and Full says whether the object
// is full or only lacks buffers.
func (b *Builder) Add(frame *format.FrameHeader, payload []byte, filter aborted.Filter) bool {
	if frame.Kind != format.FrameData || frame.Span == 0 || frame.Next() <= b.Base {
		b.Last = *frame
		return true
	}
	h := filterHeader(frame, payload, filter)
	if frame.Bytes == 0 && h.BaseOffset < b.Base { // compaction has merged it with frames that are uploaded
		h.BaseOffset, h.Span = b.Base, uint32(h.Next()-b.Base)
	}
	block := b.reserve(&h)
	if block == nil {
		return false
	}
	var head [format.FrameHeaderBytes]byte
	h.Put(head[:])
	b.write(head[:])
	eachKept(frame, payload, filter, func(batches []byte) {
		b.write(batches)
		if len(batches) > 0 {
			block.MaxTimestamp = max(block.MaxTimestamp, format.PayloadMaxTimestamp(batches), timestampOldest)
		}
	})
	b.Last = *frame
	return true
}

// reserve extends the last block, or a new one, by a frame. It returns nil if there is no room.
func (b *Builder) reserve(h *format.FrameHeader) *Block {
	n, size, blocks := format.FrameHeaderBytes+int(h.Bytes), b.Size(), b.header.Blocks
	opens := b.Empty() || blocks[len(blocks)-1].Bytes()+n > cmp.Or(b.BlockBytes, BlockBytes)
	b.Full = !b.Empty() && size-HeaderBytes+n > cmp.Or(b.DataBytes, DataBytes) ||
		opens && len(blocks) == BlocksMax
	room := -size
	for _, buffer := range b.Buffers {
		room += len(buffer)
	}
	if b.Full || n > room {
		return nil
	}
	if b.Empty() {
		b.header.Base, b.header.FirstAppendTime = min(b.Base, h.BaseOffset), h.AppendTime
		b.header.Name.Next, b.at = b.header.Base, HeaderBytes
	}
	core.Assert(h.BaseOffset >= b.header.Name.Next, "an object's frames are added in order")
	if opens {
		b.header.Blocks = append(blocks, Block{Base: b.header.Name.Next, Position: int64(size),
			MaxTimestamp: format.TimestampNone})
	}
	block := &b.header.Blocks[len(b.header.Blocks)-1]
	block.Next, block.End = h.Next(), int64(size+n)
	if h.BaseOffset > b.header.Name.Next { // readers must find out about the corrupt offsets
		block.MaxTimestamp = max(block.MaxTimestamp, timestampOldest)
	}
	block.LastAppendTime = max(block.LastAppendTime, h.AppendTime)
	b.header.Name.Next = block.Next
	return block
}

func (b *Builder) write(data []byte) {
	for len(data) > 0 {
		if b.at == len(b.Buffers[b.buffer]) {
			b.buffer, b.at = b.buffer+1, 0
		}
		n := copy(b.Buffers[b.buffer][b.at:], data)
		b.at, data = b.at+n, data[n:]
	}
}

// Finish writes the header. It returns the object's entry, and its bytes as views of the first
// len(data) buffers.
func (b *Builder) Finish(cluster string, epoch core.Term, nonce uint64) (e Entry, data [][]byte) {
	core.Assert(!b.Empty(), "an object has at least one frame")
	b.header.Topic, b.header.Partition = b.Topic, b.Partition
	b.header.Name.Epoch, b.header.Name.Nonce = epoch, nonce
	b.header.put(b.Buffers[0])
	data = append(append(data, b.Buffers[:b.buffer]...), b.Buffers[b.buffer][:b.at])
	return b.header.Entry(cluster), data
}

// AppendFrame appends a verified data frame to dst as an object would store it, without the batches
// that the filter hides.
func AppendFrame(dst []byte, frame *format.FrameHeader, payload []byte, filter aborted.Filter) []byte {
	h := filterHeader(frame, payload, filter)
	dst = h.Append(dst, nil)
	eachKept(frame, payload, filter, func(batches []byte) { dst = append(dst, batches...) })
	return dst
}

// filterHeader returns the header that a frame has without its aborted batches. The frame keeps its
// offsets, and its other batches no longer belong to a transaction.
func filterHeader(frame *format.FrameHeader, payload []byte, filter aborted.Filter) format.FrameHeader {
	h := *frame
	h.Flags &^= format.FrameTransactional
	if filter.Overlaps(h.BaseOffset, h.Next()) {
		h.Bytes, h.PayloadCRC = 0, 0
		eachKept(frame, payload, filter, func(batches []byte) {
			h.Bytes += uint32(len(batches))
			h.PayloadCRC = crc32.Update(h.PayloadCRC, format.Castagnoli, batches)
		})
	}
	return h
}

// eachKept calls keep with the parts of a payload that the filter doesn't hide.
func eachKept(frame *format.FrameHeader, payload []byte, filter aborted.Filter, keep func([]byte)) {
	if !filter.Overlaps(frame.BaseOffset, frame.Next()) {
		keep(payload)
		return
	}
	for len(payload) > 0 {
		n := format.BatchLength(payload)
		if !filter.Hides(payload[:n]) {
			keep(payload[:n])
		}
		payload = payload[n:]
	}
}
