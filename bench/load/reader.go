package load

import (
	"bytes"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/proto"
)

// decompressedBytesMax limits the size of a decompressed batch.
const decompressedBytesMax = 256 << 20

// Account receives the contents of a log. It is a ledger, or a survey if the expected contents are
// unknown.
type Account interface {
	// Find records a mark, and returns false if it is from an unrelated run.
	Find(mark payload.Mark, at ledger.Position) bool
	// RecordCorruption records a batch that differs from what was sent.
	RecordCorruption(at ledger.Position, problem string)
	// Hole records offsets that are missing before a position.
	Hole(at ledger.Position, offsets int64)
	// Again records a range of offsets that were read again.
	Again(at ledger.Position, offsets int64)
}

// Reader verifies the batches of one fetcher. Only that fetcher may use it.
type Reader struct {
	Account  Account
	Template *payload.Template // fast path for the run's own batches; may be nil
	// Filler is the expected value after the mark, in a run without prebuilt batches. It may be
	// nil.
	Filler   []byte
	Latency  *hdrhistogram.Histogram // end to end; nil when it is not measured
	Foreign  int64                   // records that no run of this program sent
	iterator proto.RecordIterator
}

// Read verifies a partition's consecutive batches and advances the cursor past them. It returns the
// number of records from the cursor on, and the number of batches.
func (r *Reader) Read(c *Cursor, batches []byte, now int64) (records, count int64, err error) {
	for len(batches) > 0 {
		batch, rest, err := proto.NextBatch(batches)
		if err != nil {
			return records, count, err
		}
		batches = rest
		if batch.LastOffset() < c.Next {
			continue
		}
		if gap := batch.BaseOffset() - c.Next; gap > 0 {
			r.Account.Hole(ledger.Position{Partition: c.Number, BaseOffset: batch.BaseOffset()}, gap)
		}
		records += batch.NextOffset() - max(batch.BaseOffset(), c.Next)
		count++
		r.batch(c, batch, now)
		c.Next = batch.NextOffset()
	}
	return records, count, nil
}

// batch verifies one batch.
func (r *Reader) batch(c *Cursor, batch proto.Batch, now int64) {
	at := ledger.Position{Partition: c.Number, BaseOffset: batch.BaseOffset()}
	if r.Template != nil {
		if mark, ok := r.Template.Match(batch); ok {
			r.found(mark, at, now)
			return
		}
	}
	err := batch.ValidateCRC()
	if err == nil {
		err = r.iterator.Reset(batch, decompressedBytesMax)
	}
	if err != nil {
		r.Account.RecordCorruption(at, err.Error())
		return
	}
	for r.iterator.Next() {
		if !r.record(c, now) {
			return
		}
	}
	if err := r.iterator.Err(); err != nil {
		r.Account.RecordCorruption(at, err.Error())
	}
}

// record verifies one record of a batch that does not match the template. It returns false if the
// rest of the batch can be skipped.
func (r *Reader) record(c *Cursor, now int64) (more bool) {
	record := r.iterator.Record()
	at := ledger.Position{Partition: c.Number, BaseOffset: record.Offset}
	mark, ok := payload.ReadMark(record.Value)
	switch {
	case !ok:
		r.Foreign++
	case r.Template != nil && mark.Run == r.Template.Spec().Run:
		r.Account.RecordCorruption(at,
			"a batch written by this run differs from what was sent, although its checksum matches")
		return false
	case r.Filler != nil && !bytes.Equal(record.Value[payload.MarkBytes:], r.Filler):
		if r.found(mark, at, now) {
			r.Account.RecordCorruption(at,
				"the record's value differs from what was sent, although its checksum matches")
		}
	case mark.Index == 0:
		r.found(mark, at, now)
	}
	// The checksum already covers the mark's other records.
	return mark.Records <= 1
}

func (r *Reader) found(mark payload.Mark, at ledger.Position, now int64) bool {
	ours := r.Account.Find(mark, at)
	if ours && r.Latency != nil {
		Record(r.Latency, now-mark.Sent)
	}
	return ours
}
