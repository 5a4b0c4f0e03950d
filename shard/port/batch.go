package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Source says who wrote a batch.
type Source uint8

const (
	FromProducer    Source = iota
	FromTransaction        // a producer, in a transaction
	FromMirror             // another cluster; the batch keeps its offsets and timestamps
	FromBroker             // a queue group's dead letters, or a scheduler's due messages
)

// BatchHeader is a batch's producer fields, copied before the store takes its memory.
type BatchHeader struct {
	Producer core.ProducerID
	Epoch    int16
	Sequence int32
	Span     int32
}

// HeaderOf returns a batch's producer fields.
func HeaderOf(b proto.Batch) BatchHeader {
	return BatchHeader{core.ProducerID(b.ProducerID()), b.ProducerEpoch(), b.BaseSequence(),
		b.LastOffsetDelta() + 1}
}

// Batch describes a batch on a partition's append path. The shard reuses it, so it is valid only
// during a call.
type Batch struct {
	BatchHeader
	Source         Source
	Duplicate      bool  // the batch is a retry, so it is acknowledged but not appended
	Records, Bytes int64 // as sent

	// The remaining fields are set once the batch is appended, or found to be a duplicate.
	Base       core.Offset
	Stamp      int64                   // its frame's append time
	AppendTime int64                   // milliseconds; -1 when records keep their own
	Dropped    []proto.DuplicateRecord // the messages whose IDs were stored before
}

// Describe starts the description of a new batch.
func (s *Shard) Describe(batch proto.Batch, source Source) *Batch {
	b := &s.batch // filled in place, like Entry
	b.BatchHeader, b.Source, b.Duplicate = HeaderOf(batch), source, false
	b.Records, b.Bytes = int64(batch.Count()), int64(len(batch))
	b.Stamp, b.AppendTime, b.Dropped = s.Stamp, -1, nil
	return b
}

// Next returns the offset after the batch.
func (b *Batch) Next() core.Offset { return b.Base + core.Offset(b.Span) }

// Ack holds the contents of the response to a produce, until its batch is durable enough.
type Ack struct {
	Conn      mail.ConnRef
	ID        uint64
	Reactor   uint8
	Duplicate bool
	Mirrored  bool
	Responded bool // the client needs no response anymore

	Base               core.Offset
	AppendTime         int64
	Received, Appended int64                 // monotonic
	Dropped            *proto.DroppedRecords // nil when all records were stored
}

// Init sets up a zero Ack for a request's batch.
func (a *Ack) Init(r *mail.Request, b *Batch, now int64) {
	a.Conn, a.ID, a.Reactor, a.Duplicate, a.Mirrored = r.Conn, r.ID, r.Reactor, b.Duplicate, r.Mirrored
	a.Base, a.AppendTime, a.Received, a.Appended = b.Base, b.AppendTime, r.Received, now
	if len(b.Dropped) > 0 {
		a.Dropped = &proto.DroppedRecords{Duplicates: b.Dropped}
	}
}

// Acker sends the successful responses to a partition's produces.
type Acker interface {
	Acknowledge(a *Ack, level core.Durability)
}

// FailAck responds to a produce with an error, unless it needs no response anymore.
func (p *Partition) FailAck(a *Ack, err *proto.Error) {
	if !a.Responded {
		a.Responded = true
		p.Shard.RejectByID(a.Reactor, a.Conn, a.ID, p.ID, a.Received, err)
	}
}
