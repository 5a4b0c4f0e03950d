package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// phase is which part of a frame the parser stands in.
type phase uint8

const (
	phaseHeader phase = iota
	// phaseBody gathers a payload that is decoded as a whole.
	phaseBody
	// phaseProduce gathers the fields of PRODUCE before the batch.
	phaseProduce
	// phaseBatch passes a batch on.
	phaseBatch
	// phaseSkip throws the rest of a payload away.
	phaseSkip
)

// lengthMax bounds the length field of a frame: the header's 10 counted bytes and the payload.
const lengthMax = core.FrameBytesMax

// parser takes frames out of bytes that come in pieces of any size. What it does
// depends on the bytes alone, never on where the pieces begin.
//
// Invariant: in phaseHeader left is 0 and partial holds a part of a header; in
// the others left is how many payload bytes have not been seen.
type parser struct {
	phase   phase
	header  proto.FrameHeader
	left    int
	begun   int64 // Awake when the first byte of the frame came
	partial [proto.FrameHeaderBytes]byte
	held    int    // bytes in partial
	body    []byte // lent by the reactor
	memory  netio.Reservation
	batch   netio.Ingest
	acks    proto.Acks // of the batch
}

// skip throws the rest of the frame away, without losing the place of the next.
func (p *parser) skip() {
	p.phase = phaseSkip
	if p.left == 0 {
		p.phase = phaseHeader
	}
}

// midFrame says whether a frame has begun and is not whole.
func (p *parser) midFrame() bool { return p.phase != phaseHeader || p.held > 0 }

// frameBytes is how long the frame is that has begun, as far as its header has come.
func (p *parser) frameBytes() int64 {
	if p.phase == phaseHeader {
		return proto.FrameHeaderBytes
	}
	return proto.FrameHeaderBytes + int64(p.header.PayloadBytes())
}

// drop gives back what an unfinished frame holds.
func (p *parser) drop(r *reactor) {
	r.TakeBuffer(p.body)
	p.body = nil
	r.Release(&p.memory)
	p.batch.Drop()
	p.phase, p.left, p.held = phaseHeader, 0, 0
}
