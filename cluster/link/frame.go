package link

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Kind says what a frame is.
type Kind uint8

const (
	// KindHello is the first frame of either side: who it is.
	KindHello Kind = iota + 1
	// KindRefuse is the last one: why there will be no more.
	KindRefuse
	// KindPing says that a node lives, how it is, and whom it hears.
	KindPing
	// KindBatch carries entries of partitions to their followers.
	KindBatch
	// KindAck says which batches are done, and gives credit back.
	KindAck
	// KindMessage is what one shard tells another.
	KindMessage
	// KindRelease gives credit back to a shard that has answered on another's link.
	KindRelease
	// KindTime reports the sender's clock.
	KindTime
)

const (
	// HeaderBytes is the size of a frame's header.
	HeaderBytes = 12

	// checkedBytes of the header are under the checksum, which follows them.
	checkedBytes = 8

	// BodyBytesMax holds a largest batch of records with a storage frame's header, or with
	// the headers that a dead letter adds, and the whole state of the metadata.
	BodyBytesMax = core.BatchBytesMax + 64<<10
)

// A batch or a message lies in one slab, with its head.
const (
	_ = uint(core.SlabBytesMax - BodyBytesMax - batchHeadBytes - EntriesMax*EntryBytes)
	_ = uint(BodyBytesMax - core.StateOwnerBytesMax - 4<<10)
)

// ErrProtocol reports bytes that no node sends.
var ErrProtocol = errors.New("invalid data on a connection between nodes")

// bounds are what a frame of one kind may measure.
type bounds struct {
	name             string
	headMin, headMax int
	bodyMax          int
}

var kinds = [...]bounds{
	KindHello:  {"HELLO", helloBytes, HelloBytesMax, 0},
	KindRefuse: {"REFUSE", refuseBytesMin, refuseBytesMin + RefuseTextBytesMax, 0},
	KindPing:   {"PING", pingBytesMin, pingBytesMin + 4*NodesMax, 0},
	KindBatch: {"BATCH", batchHeadBytes + EntryBytes, batchHeadBytes + EntriesMax*EntryBytes,
		BodyBytesMax},
	KindAck:     {"ACK", ackBytesMin, ackBytesMin + 8*AcksMax, 0},
	KindMessage: {"MESSAGE", messageHeadBytes, messageHeadBytes, BodyBytesMax},
	KindRelease: {"RELEASE", releaseBytes, releaseBytes, 0},
	KindTime:    {"TIME", timeBytes, timeBytes, 0},
}

// Header begins every frame; doc.go draws it.
type Header struct {
	Kind      Kind
	HeadBytes int
	BodyBytes int
}

// FrameBytes is the size of the whole frame, which is what it costs of the credit.
func (h Header) FrameBytes() int { return HeaderBytes + h.HeadBytes + h.BodyBytes }

// DecodeHeader reads the header at the start of b, which has at least HeaderBytes. Sizes that
// it returns are within the bounds of the kind.
func DecodeHeader(b []byte) (Header, error) {
	length, kind, head := int(binary.BigEndian.Uint32(b)), b[4], int(binary.BigEndian.Uint16(b[6:]))
	if int(kind) >= len(kinds) || kinds[kind].name == "" || b[5] != 0 {
		return Header{}, fmt.Errorf("%w: received a frame of kind %d.%d, which is unknown", ErrProtocol, kind, b[5])
	}
	h := Header{Kind: Kind(kind), HeadBytes: head, BodyBytes: length - (HeaderBytes - 4) - head}
	k := &kinds[kind]
	if head < k.headMin || head > k.headMax || h.BodyBytes < 0 || h.BodyBytes > k.bodyMax {
		return Header{}, fmt.Errorf("%w: a %s of %d bytes with a %d-byte head has an invalid size: the head must be %d to %d bytes, and the body at most %d",
			ErrProtocol, k.name, length, head, k.headMin, k.headMax, k.bodyMax)
	}
	return h, nil
}

// checkHead verifies the header and head of a frame.
func checkHead(frame []byte) error {
	sum := proto.CRCUpdate(proto.CRC(frame[:checkedBytes]), frame[HeaderBytes:])
	if sum != binary.BigEndian.Uint32(frame[checkedBytes:]) {
		return fmt.Errorf("%w: checksum mismatch in the head of a %s", ErrProtocol,
			kinds[frame[4]].name)
	}
	return nil
}

// begin appends the room of a header; finish fills it in when the head has been appended.
func begin(b []byte) ([]byte, int) {
	return append(b, make([]byte, HeaderBytes)...), len(b)
}

// finish writes the header of the frame that begins at start and whose head ends with b.
func finish(b []byte, start int, kind Kind, bodyBytes int) []byte {
	frame := b[start:]
	head := len(frame) - HeaderBytes
	k := &kinds[kind]
	core.Assert(head >= k.headMin && head <= k.headMax && bodyBytes <= k.bodyMax,
		"a frame between nodes must be within its size limits")
	binary.BigEndian.PutUint32(frame, uint32(HeaderBytes-4+head+bodyBytes))
	frame[4], frame[5] = byte(kind), 0
	binary.BigEndian.PutUint16(frame[6:], uint16(head))
	binary.BigEndian.PutUint32(frame[checkedBytes:],
		proto.CRCUpdate(proto.CRC(frame[:checkedBytes]), frame[HeaderBytes:]))
	return b
}
