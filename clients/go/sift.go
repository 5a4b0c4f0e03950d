package pulsemq

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// A broker accepts or rejects a batch as a whole. If a single record caused the rejection, the
// others are resent without it. The error does not identify the record, so the client has to work
// that out, without ever reordering records.

// verdict holds what rejections have revealed about the records of a batch. The pieces of a split
// batch share it.
type verdict struct {
	timeMin int64 // records of this time, in Unix milliseconds, and later ones are refused
	noKey   bool  // records without a key are refused
}

// sift fails the records of a rejected batch that the topic will never accept, and resends the
// others.
func (q *queue) sift(b *batch, code proto.Code, err error) {
	again := b.verdict != nil
	if !again {
		b.verdict = &verdict{timeMin: math.MaxInt64}
	}
	if b.kind != batchPlain && b.count() > 1 { // only the broker knows which attributes are invalid
		q.replace(b, err, b.count()/2, b.count())
		return
	}
	v := b.verdict
	var bad []bool
	if code == ErrInvalidTimestamp {
		// The latest timestamp is too far ahead, and so is any at or after it.
		v.timeMin = min(v.timeMin, slices.Max(b.times))
		for _, t := range b.times {
			bad = append(bad, t >= v.timeMin)
		}
	} else {
		bad = b.withoutKey()
		if !slices.Contains(bad, true) {
			q.giveUp(b, err) // keys are not the cause, so all records fail
			return
		}
		v.noKey = v.noKey || !slices.Contains(bad, false)
	}
	if !slices.Contains(bad, false) {
		q.giveUp(b, err)
		return
	}
	var ends []int
	var rejected []bool
	from := 0
	for n := 1; n <= len(bad); n++ {
		if n < len(bad) && bad[n] == bad[from] {
			continue
		}
		// Also halve a batch that was rejected twice. If its timestamps were all distinct and too
		// far ahead, it would otherwise be rejected once per record.
		if half := from + (n-from)/2; again && !bad[from] && half > from {
			ends, rejected = append(ends, half), append(rejected, false)
		}
		ends, rejected = append(ends, n), append(rejected, bad[from])
		from = n
	}
	certain := code == ErrInvalidTimestamp || v.noKey
	if !certain {
		// Keys are confirmed as the cause only when keyless records are rejected on their own.
		ends = []int{ends[0], b.count()}
	}
	for i, piece := range q.replace(b, err, ends...) {
		if certain && rejected[i] {
			q.giveUp(piece, err)
		}
	}
}

// withoutKey reports, for each record, whether its key is null.
func (b *batch) withoutKey() []bool {
	null := make([]bool, 0, b.count())
	var it proto.RecordIterator
	it.Reset(b.wire, math.MaxInt32)
	for it.Next() {
		null = append(null, it.Record().Key == nil)
	}
	return null
}
