package link

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

const (
	ackBytesMin  = 8
	releaseBytes = 10

	// AcksMax limits the number of batches that one ACK acknowledges.
	AcksMax = 4096
)

// Ack reports how much of a shard's traffic on one connection the receiver has finished with.
type Ack struct {
	From core.ShardID // the sending shard
	// Released is the total credit returned since the connection opened, in bytes. If a shard keeps
	// its own Credit in addition to the session's, it passes this total to Credit.Return.
	Released uint64
	// Sequences lists the newly acknowledged batches, in any order.
	Sequences Sequences
}

// AppendAck appends an ACK for the shard that owns the link.
func AppendAck(b []byte, released uint64, sequences []uint64) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint64(b, released)
	for _, sequence := range sequences {
		b = binary.BigEndian.AppendUint64(b, sequence)
	}
	return finish(b, start, KindAck, 0)
}

// AppendRelease appends a RELEASE frame. It returns credit to a shard that sends responses over a
// connection that another shard dialed.
func AppendRelease(b []byte, from core.ShardID, released uint64) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint16(b, uint16(from))
	b = binary.BigEndian.AppendUint64(b, released)
	return finish(b, start, KindRelease, 0)
}

// decodeAck reads the head of an ACK to a shard.
func decodeAck(head []byte, from core.ShardID) (Ack, error) {
	a := Ack{from, binary.BigEndian.Uint64(head), Sequences(head[ackBytesMin:])}
	if len(a.Sequences)%8 != 0 {
		return a, errTruncatedList(KindAck)
	}
	return a, nil
}

// decodeRelease reads the head of a RELEASE.
func decodeRelease(head []byte) Ack {
	return Ack{From: core.ShardID(binary.BigEndian.Uint16(head)),
		Released: binary.BigEndian.Uint64(head[2:])}
}

// Sequences holds the batch sequence numbers of an ACK in wire format.
type Sequences []byte

// Len returns the number of sequences.
func (s Sequences) Len() int { return len(s) / 8 }

// At decodes the sequence at index i.
func (s Sequences) At(i int) uint64 { return binary.BigEndian.Uint64(s[8*i:]) }
