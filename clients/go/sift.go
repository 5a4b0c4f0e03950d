package pulsemq

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// A broker takes a batch or refuses it. When it refuses one for what a single record is, the others
// are not to blame: they are sent again without it. The refusal does not say which record it was,
// so this is found out, and never by a change of order.

// verdict is what refusals have said about the records of one batch. The pieces that it was cut
// into share it.
type verdict struct {
	timeMin int64 // records of this time, in Unix milliseconds, and later ones are refused
	noKey   bool  // records without a key are refused
}

// sift fails those records of a refused batch that no broker of the topic will take, and sends the
// others again.
func (q *queue) sift(b *batch, code proto.Code, err error) {
	again := b.verdict != nil
	if !again {
		b.verdict = &verdict{timeMin: math.MaxInt64}
	}
	if b.kind != batchPlain && b.count() > 1 { // only the broker knows whose attributes it refuses
		q.replace(b, err, b.count()/2, b.count())
		return
	}
	v := b.verdict
	var bad []bool
	if code == ErrInvalidTimestamp {
		// The latest is too late, and whatever is not earlier.
		v.timeMin = min(v.timeMin, slices.Max(b.times))
		for _, t := range b.times {
			bad = append(bad, t >= v.timeMin)
		}
	} else {
		bad = b.withoutKey()
		if !slices.Contains(bad, true) {
			q.giveUp(b, err) // it is not about keys, and so about all of them
			return
		}
		v.noKey = v.noKey || !slices.Contains(bad, false)
	}
	if !slices.Contains(bad, false) {
		q.giveUp(b, err)
		return
	}
	var ends []int
	var refused []bool
	from := 0
	for n := 1; n <= len(bad); n++ {
		if n < len(bad) && bad[n] == bad[from] {
			continue
		}
		// What was refused a second time is halved as well: were all of its times different and too
		// late, it would come back once for each of them.
		if half := from + (n-from)/2; again && !bad[from] && half > from {
			ends, refused = append(ends, half), append(refused, false)
		}
		ends, refused = append(ends, n), append(refused, bad[from])
		from = n
	}
	certain := code == ErrInvalidTimestamp || v.noKey
	if !certain {
		// Whether it is about keys is known when records without one are refused alone.
		ends = []int{ends[0], b.count()}
	}
	for i, piece := range q.replace(b, err, ends...) {
		if certain && refused[i] {
			q.giveUp(piece, err)
		}
	}
}

// withoutKey says of each record whether its key is null.
func (b *batch) withoutKey() []bool {
	null := make([]bool, 0, b.count())
	var it proto.RecordIterator
	it.Reset(b.wire, math.MaxInt32)
	for it.Next() {
		null = append(null, it.Record().Key == nil)
	}
	return null
}
