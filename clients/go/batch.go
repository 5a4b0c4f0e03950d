package pulsemq

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// batch holds records of one partition that succeed or fail together. It lives from the first
// record until the last result is delivered.
//
// The queue's lock guards everything except the results. Invariants:
//   - len(done) == len(times) == the number of records.
//   - Once the batch is numbered, its producer ID, epoch and sequence are in wire, and no other records ever
//     carry them.
//   - over is set once, and the code that sets it passes the batch to the deliverer.
//   - holds counts the readers of wire outside the queue's lock. The buffer is reused only when
//     holds is 0 and the results have been delivered.
type batch struct {
	builder proto.BatchBuilder
	kind    batchKind
	wire    proto.Batch // built; nil while records are added
	done    []receiver
	times   []int64 // Unix milliseconds, as the messages have them
	bytes   int64   // bytes reserved in the producer's buffer

	opened   time.Time
	deadline time.Time
	flush    bool // do not linger
	direct   bool // the end of its hold reports the result, instead of the deliverer
	flushes  []*flush

	numbered bool
	attempts int
	sentTo   [16]byte // the topic's id in the last attempt
	// The last attempt failed, and the batch is waiting for the other in-flight batches.
	retry       bool
	outOfStep   bool     // its sequence number has forced a new producer ID
	maybeStored bool     // an attempt may have been stored
	cause       error    // why the last attempt failed
	verdict     *verdict // which records are invalid; nil if none was rejected
	over        bool
	holds       int
	given       bool // the results have been delivered

	result     Result // of the first record
	appendTime bool   // the broker's time replaces the records' own
	dropped    []proto.DuplicateRecord
	err        error
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// newBatch opens a batch, using recycled buffers.
func newBatch(codec Compression, now, deadline time.Time) *batch {
	b := batches.Get().(*batch)
	b.builder.Reset(codec)
	b.opened, b.deadline = now, deadline
	return b
}

// recycle gives the buffers back. Nothing may point to the batch any more.
func (b *batch) recycle() {
	clear(b.done)
	clear(b.flushes)
	*b = batch{builder: b.builder, done: b.done[:0], times: b.times[:0], flushes: b.flushes[:0]}
	batches.Put(b)
}

func (b *batch) count() int { return len(b.done) }

// need adapts the batch to hold messages of the given kind.
func (b *batch) need(kind batchKind) {
	if kind > b.kind {
		b.kind = kind
		b.builder.UseAttributes()
	}
}

// build encodes the batch. No records can be added afterward.
func (b *batch) build() (err error) {
	b.wire, err = b.builder.Build()
	return err
}

// number gives the records their sequences.
func (b *batch) number(id int64, epoch int16, sequence int32) {
	b.wire.SetProducer(id, epoch, sequence)
	b.numbered = true
}

// split divides a rejected batch into several. ends holds the record index at which each piece
// ends; the last is count(). The pieces have consecutive sequence numbers, so later records keep
// theirs. The pieces take over the callbacks, and b must not be used again.
func (b *batch) split(codec Compression, ends ...int) ([]*batch, error) {
	pieces := make([]*batch, len(ends))
	var it proto.RecordIterator
	it.Reset(b.wire, 1<<31-1)
	from, bytes := 0, b.bytes
	for i, end := range ends {
		piece := newBatch(codec, b.opened, b.deadline)
		pieces[i] = piece
		piece.need(b.kind)
		for n := from; n < end; n++ {
			if !it.Next() {
				return nil, errors.Join(fmt.Errorf("pulsemq: corrupt batch: it declares %d records but contains %d",
					b.count(), n), it.Err())
			}
			if err := piece.builder.Append(it.Record()); err != nil {
				return nil, err
			}
		}
		piece.done = append(piece.done, b.done[from:end]...)
		piece.times = append(piece.times, b.times[from:end]...)
		piece.bytes = bytes * int64(end-from) / int64(b.count()-from)
		bytes -= piece.bytes
		piece.flush, piece.attempts, piece.cause, piece.verdict = b.flush, b.attempts, b.cause,
			b.verdict
		piece.maybeStored = b.maybeStored
		if err := piece.build(); err != nil {
			return nil, err
		}
		if b.numbered {
			piece.number(b.wire.ProducerID(), b.wire.ProducerEpoch(), proto.SequenceAdd(b.wire.BaseSequence(), int32(from)))
		}
		from = end
	}
	for _, f := range b.flushes {
		for _, piece := range pieces {
			f.add()
			piece.flushes = append(piece.flushes, f)
		}
		f.finish() // of the whole
	}
	return pieces, nil
}

// topic returns the topic that the application sent the batch's messages to.
func (b *batch) topic() string {
	if b.kind != batchScheduled {
		return b.result.Topic
	}
	topic, _ := proto.ScheduledFor(b.result.Topic)
	return topic
}

// batchResults is what the result of each of a batch's records is made from. It can outlive the batch.
type batchResults struct {
	first      Result
	appendTime bool
	dropped    []proto.DuplicateRecord // in order of position
	err        error
}

func (b *batch) results() batchResults {
	r := batchResults{first: b.result, appendTime: b.appendTime, dropped: b.dropped, err: b.err}
	if b.kind == batchScheduled { // offsets are assigned when the messages are due
		r.first.Topic, r.first.Scheduled, r.first.Offset = b.topic(), true, OffsetUnknown
	}
	return r
}

// at returns the result of the record at a position, which has the given timestamp. Positions must not decrease
// from one call to the next.
func (r *batchResults) at(position int, millis int64) Result {
	one := r.first
	if r.err != nil {
		return Result{Topic: one.Topic, Partition: one.Partition, Offset: OffsetUnknown}
	}
	if one.Offset >= 0 {
		one.Offset += int64(position)
	}
	for ; len(r.dropped) > 0 && int(r.dropped[0].Position) <= position; r.dropped = r.dropped[1:] {
		if int(r.dropped[0].Position) == position {
			one.Offset, one.Duplicate = r.dropped[0].Offset, true
		}
	}
	if !r.appendTime {
		one.Timestamp = time.UnixMilli(millis)
	}
	return one
}

// report calls one message's callback.
func (c *clientConfig) report(done func(Result, error), r Result, err error) {
	defer c.logPanic("a SendAsync callback")
	done(r, err)
}
