package schedule

import (
	"encoding/binary"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// message is a pending message. Numbers are zigzag varints. Bytes follow their length, -1 for null.
//
//	block  (due | offset | body as bytes)...
//	body   partition | key | value | (name | value of a header)...
type message struct {
	state.Position
	body []byte
}

// needsOwnBatch reports whether the message is too large to be stored or sent with others.
func (m *message) needsOwnBatch() bool { return len(m.body) > sharedBytesMax }

// anyPartition means that the partition is chosen at delivery, by key if there is one.
const anyPartition = -1

// content is a message as it is delivered.
type content struct {
	proto.Record
	partition int64
}

// fromRecord fills c from a record that arrived at the given time, dropping its scheduling headers.
// A message scheduled in the past is due at its arrival, so that it overtakes no other message.
func (c *content) fromRecord(r *proto.Record, arrived int64) error {
	a, err := proto.AttributesOf(r.Headers)
	if err != nil {
		return err
	}
	c.Key, c.Value, c.Headers, c.partition = r.Key, r.Value, c.Headers[:0], anyPartition
	if c.Timestamp = max(a.DeliverAt, arrived); a.Delay != 0 {
		c.Timestamp = max(0, arrived) + 1 + a.Delay // the arrival was rounded down
	}
	for _, h := range r.Headers {
		switch string(h.Key) {
		case proto.HeaderDeliverAt, proto.HeaderDelay:
		case proto.HeaderDeliverPartition:
			n, err := strconv.ParseUint(string(h.Value), 10, 31)
			if err != nil {
				return proto.CodeInvalidRequest.Errorf("header %s is %.20q, but it must contain only digits",
					h.Key, h.Value)
			}
			c.partition = int64(n)
		default:
			c.Headers = append(c.Headers, h)
		}
	}
	return nil
}

// batchBytes returns the exact size of a batch with only this message.
func (c *content) batchBytes() int {
	var alone proto.BatchBuilder
	var length [binary.MaxVarintLen64]byte
	record := alone.BytesWith(&c.Record) - proto.BatchHeaderBytes - binary.MaxVarintLen32 // without its length
	return proto.BatchHeaderBytes + binary.PutVarint(length[:], int64(record)) + record
}

func (c *content) id() (id []byte) {
	for _, h := range c.Headers {
		if string(h.Key) == proto.HeaderID {
			id = h.Value
		}
	}
	return id
}

func (c *content) appendBody(b []byte) []byte {
	b = appendBytes(appendBytes(binary.AppendVarint(b, c.partition), c.Key), c.Value)
	for _, h := range c.Headers {
		b = appendBytes(appendBytes(b, h.Key), h.Value)
	}
	return b
}

// decode makes c a view of a message.
func (c *content) decode(m message) {
	d := decoder(m.body)
	c.Timestamp, c.partition, c.Key, c.Value = m.Due, d.number(), d.bytes(), d.bytes()
	for c.Headers = c.Headers[:0]; len(d) > 0; {
		c.Headers = append(c.Headers, proto.Header{Key: d.bytes(), Value: d.bytes()})
	}
}

// blockBuilder encodes messages, added in delivery order, into a block.
type blockBuilder struct {
	state.Block
	bytes []byte
}

func (b *blockBuilder) add(m message) {
	b.bytes = binary.AppendVarint(binary.AppendVarint(b.bytes, m.Due), int64(m.Offset))
	b.bytes = appendBytes(b.bytes, m.body)
	b.Count, b.Bytes, b.Last = b.Count+1, int64(len(b.bytes)), m.Position
}

func (b *blockBuilder) fits(m *message) bool { return b.Count == 0 || !m.needsOwnBatch() }

func (b *blockBuilder) reset() { *b = blockBuilder{bytes: b.bytes[:0]} }

func appendBytes(b, value []byte) []byte {
	if value == nil {
		return binary.AppendVarint(b, -1)
	}
	return append(binary.AppendVarint(b, int64(len(value))), value...)
}

// decoder reads values from data that this package wrote and that a checksum has protected since.
type decoder []byte

func (d *decoder) message() message {
	return message{state.Position{Due: d.number(), Offset: core.Offset(d.number())}, d.bytes()}
}

func (d *decoder) number() int64 {
	n, size := binary.Varint(*d)
	core.Assert(size > 0, "a block must contain whole messages")
	*d = (*d)[size:]
	return n
}

func (d *decoder) bytes() (value []byte) {
	if n := d.number(); n >= 0 {
		value, *d = (*d)[:n:n], (*d)[n:]
	}
	return value
}
