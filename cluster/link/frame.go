package link

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Kind is the type of a frame.
type Kind uint8

const (
	// KindHello is each side's first frame, and identifies the node.
	KindHello Kind = iota + 1
	// KindRejection is the last frame, and gives the reason for closing.
	KindRejection
	// KindPing is a heartbeat with the node's status and the nodes that it hears.
	KindPing
	// KindBatch carries entries of partitions to their followers.
	KindBatch
	// KindAck acknowledges batches and returns credit.
	KindAck
	// KindMessage carries a message from one shard to another.
	KindMessage
	// KindRelease returns credit to a shard that responded on another shard's link.
	KindRelease
	// KindTime reports the sender's clock.
	KindTime
	// KindBeat is a sign of life for the failure detector.
	KindBeat
	// KindProbe checks that a connection carries large packets.
	KindProbe
)

const (
	// HeaderBytes is the size of a frame's header.
	HeaderBytes = 12

	// checkedBytes is how much of the header the checksum covers. The checksum comes next.
	checkedBytes = 8

	// BodyBytesMax fits the largest record batch with a storage frame header or dead-letter
	// headers, and also the whole metadata state.
	BodyBytesMax = core.BatchBytesMax + 64<<10
)

// A batch or message must fit in one slab, including its head.
const (
	_ = uint(core.SlabBytesMax - BodyBytesMax - batchHeadBytes - EntriesMax*EntryBytes)
	_ = uint(BodyBytesMax - core.StateOwnerBytesMax - 4<<10)
)

// ErrProtocol reports data that violates the protocol.
var ErrProtocol = errors.New("invalid data on a connection between nodes")

// frameLimits are the size limits for one kind of frame.
type frameLimits struct {
	name             string
	headMin, headMax int
	bodyMax          int
}

var kinds = [...]frameLimits{
	KindHello:     {"HELLO", helloBytes, HelloBytesMax, 0},
	KindRejection: {"REFUSE", rejectionBytesMin, rejectionBytesMin + RejectionTextBytesMax, 0},
	KindPing:      {"PING", pingBytesMin, pingBytesMin + 4*NodesMax, 0},
	KindBatch: {"BATCH", batchHeadBytes + EntryBytes, batchHeadBytes + EntriesMax*EntryBytes,
		BodyBytesMax},
	KindAck:     {"ACK", ackBytesMin, ackBytesMin + 8*AcksMax, 0},
	KindMessage: {"MESSAGE", messageHeadBytes, messageHeadBytes, BodyBytesMax},
	KindRelease: {"RELEASE", releaseBytes, releaseBytes, 0},
	KindTime:    {"TIME", timeBytes, timeBytes, 0},
	KindBeat:    {"BEAT", beatBytesMin, beatBytesMin + 4*NodesMax, 0},
	KindProbe:   {"PROBE", probeBytes, probeBytes, 0},
}

// Header starts every frame. See doc.go for the layout.
type Header struct {
	Kind      Kind
	HeadBytes int
	BodyBytes int
}

// FrameBytes returns the size of the whole frame, which is also its cost in credit.
func (h Header) FrameBytes() int { return HeaderBytes + h.HeadBytes + h.BodyBytes }

// DecodeHeader reads the header at the start of b, which has at least HeaderBytes. Sizes that
// it returns are within the bounds of the kind.
func DecodeHeader(b []byte) (Header, error) {
	length, kind, head := int(binary.BigEndian.Uint32(b)), b[4], int(binary.BigEndian.Uint16(b[6:]))
	if int(kind) >= len(kinds) || kinds[kind].name == "" || b[5] != 0 {
		return Header{}, fmt.Errorf("%w: received a frame of unknown kind %d.%d", ErrProtocol, kind, b[5])
	}
	h := Header{Kind: Kind(kind), HeadBytes: head, BodyBytes: length - (HeaderBytes - 4) - head}
	k := &kinds[kind]
	if head < k.headMin || head > k.headMax || h.BodyBytes < 0 || h.BodyBytes > k.bodyMax {
		return Header{}, fmt.Errorf("%w: a %s frame has an invalid size (%d bytes, with a %d-byte head): the head must be %d to %d bytes, and the body at most %d",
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

// begin reserves space for a header. finish fills it in after the head is appended.
func begin(b []byte) ([]byte, int) {
	return append(b, make([]byte, HeaderBytes)...), len(b)
}

// finish fills in the header of the frame that begins at b[start]. The frame's head must be the
// last thing in b.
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
