package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// phase is the part of a frame that the parser is in.
type phase uint8

const (
	phaseHeader phase = iota
	// phaseBody buffers a payload that is decoded when complete.
	phaseBody
	// phaseProduce reads the fields of PRODUCE before the batch.
	phaseProduce
	// phaseBatch streams a batch to netio.Ingest.
	phaseBatch
	// phaseSkip discards the rest of a payload.
	phaseSkip
)

// lengthMax is the largest allowed value of a frame's length field. The length covers the payload
// and 10 bytes of the header.
const lengthMax = core.FrameBytesMax

// parser extracts frames from input that arrives in pieces of any size. Its behavior depends only
// on the bytes, never on how they are split.
//
// Invariant: in phaseHeader, left is 0 and partial holds an incomplete header. In other phases,
// left is the number of payload bytes still to come.
type parser struct {
	phase   phase
	header  proto.FrameHeader
	left    int
	begun   int64 // Reactor.Uptime of the frame's first byte
	partial [proto.FrameHeaderBytes]byte
	held    int    // bytes in partial
	body    []byte // lent by the reactor
	memory  memory.Reservation
	batch   netio.Ingest
	acks    proto.Acks // of the batch
}

// skip discards the rest of the frame, and continues with the next one.
func (p *parser) skip() {
	p.phase = phaseSkip
	if p.left == 0 {
		p.phase = phaseHeader
	}
}

// midFrame reports whether a frame has only partly arrived.
func (p *parser) midFrame() bool { return p.phase != phaseHeader || p.held > 0 }

// frameBytes returns the current frame's size, or the header size until the header is complete.
func (p *parser) frameBytes() int64 {
	if p.phase == phaseHeader {
		return proto.FrameHeaderBytes
	}
	return proto.FrameHeaderBytes + int64(p.header.PayloadBytes())
}

// drop releases the resources of an unfinished frame.
func (p *parser) drop(r *reactor) {
	r.PutBuffer(p.body)
	p.body = nil
	r.Memory.Requests.Release(&p.memory)
	p.batch.Drop()
	p.phase, p.left, p.held = phaseHeader, 0, 0
}
