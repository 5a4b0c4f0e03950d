package client

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Batch tracks a batch that a client sends one or more times, and its outcome.
type Batch struct {
	Number   int64
	History  *History
	Base     int64       // its offset, or -1 until that is known
	Doubted  bool        // some send of it may have been stored
	Data     proto.Batch // as it was sent
	Span     int64
	Producer int64 // producer ID, or -1
	Sequence int32

	sends     int
	CreatedAt int64 // monotonic creation time; it cannot be stored earlier
	// The connection of the last send. Without a producer ID, the broker preserves order only per
	// connection.
	Wire *world.Wire

	acked      bool
	ackOffset  int64
	durability proto.Durability
	Rejected   bool // the broker reported that it was not stored
}

func (a *Batch) String() string {
	return fmt.Sprintf("batch %d (%d records, %d bytes, producer %d sequence %d)", a.Number, a.Span,
		len(a.Data), a.Producer, a.Sequence)
}

// NewBatch builds a unique batch.
func (c *Cluster) NewBatch(h *History) *Batch {
	records, size := 1+c.Random.IntN(4), 8+c.Random.IntN(200)
	switch c.Random.IntN(30) {
	case 0, 1:
		records, size = 1+c.Random.IntN(60), 50+c.Random.IntN(400)
	case 2:
		size = 4<<10 + c.Random.IntN(20<<10)
	case 3:
		records, size = 1, 66<<10+c.Random.IntN(100<<10) // goes straight to its segment
	}
	if c.SmallBatches || h.Topic.Tiered || c.Plan.Light && records*size > 2<<10 && !c.Chance(10) {
		records, size = 1, 200
	}
	return c.NewSizedBatch(h, records, size)
}

// NewSizedBatch builds a unique batch whose values have a size.
func (c *Cluster) NewSizedBatch(h *History, records, size int) *Batch {
	c.attempts++
	a := &Batch{Number: c.attempts, History: h, Base: -1, Producer: -1, CreatedAt: c.Clock.Elapsed}
	c.Batches[a.Number] = a
	codec := proto.CodecNone
	if c.Random.IntN(5) == 0 {
		codec = proto.Codec(1 + c.Random.IntN(4))
	}
	c.Builder.Reset(codec)
	value := make([]byte, size)
	now := c.Clock.Now() / 1e6
	for i := range records {
		binary.BigEndian.PutUint64(value, uint64(a.Number))
		fill := c.Random.Uint64()
		for j := 8; j+8 <= len(value); j += 8 {
			binary.LittleEndian.PutUint64(value[j:], fill)
			if codec == proto.CodecNone {
				fill = fill*6364136223846793005 + 1442695040888963407
			}
		}
		key := []byte(fmt.Sprintf("k%d", c.Random.IntN(8)))
		c.AppendRecord(&proto.Record{Timestamp: now - int64(records-i), Key: key, Value: value})
	}
	a.Data, a.Span = c.BuildBatch(), int64(records)
	if h.Ledger != nil {
		crc := proto.CRC(a.Data.Records())
		h.Ledger.sent[crc] = append(h.Ledger.sent[crc], a)
	}
	return a
}

// same compares a stored batch with the one sent. The broker sets the base offset, the leader epoch
// and, if the topic asks for it, the timestamps.
func (a *Batch) same(b proto.Batch) bool {
	if b.TimestampType() == a.Data.TimestampType() {
		return len(b) == len(a.Data) && bytes.Equal(b[8:12], a.Data[8:12]) &&
			bytes.Equal(b[16:], a.Data[16:])
	}
	return len(b) == len(a.Data) && b.ValidateCRC() == nil &&
		bytes.Equal(b.Records(), a.Data.Records()) &&
		b.ProducerID() == a.Data.ProducerID() && b.BaseSequence() == a.Data.BaseSequence() &&
		b.Codec() == a.Data.Codec()
}

// AppendRecord adds a record to the builder's batch.
func (c *Cluster) AppendRecord(r *proto.Record) {
	if err := c.Builder.Append(r); err != nil {
		c.Fail("build a batch: %v", err)
	}
}

func (c *Cluster) BuildBatch() proto.Batch {
	batch, err := c.Builder.Build()
	if err != nil {
		c.Fail("build a batch: %v", err)
	}
	return slices.Clone(batch)
}
