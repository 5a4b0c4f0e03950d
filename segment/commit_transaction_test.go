package segment

import (
	"math"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestTransactionsAppliedBelowNeverPassesAnUnappliedBatch(t *testing.T) {
	r := &logApplier{}
	l := &Log{applier: r}
	push := func(index core.Index, base core.Offset, flags uint16) {
		r.unapplied.pushExcerpt(format.FrameHeader{Kind: format.FrameData, Index: index, BaseOffset: base,
			Span: 1, Flags: flags}, nil)
	}
	apply := func() {
		f, _ := r.unapplied.pop()
		r.applied, r.appliedOffset = f.Index, f.Next()
	}
	expect := func(when string, want core.Offset) {
		t.Helper()
		if got := l.TransactionsAppliedBelow(); got != want {
			t.Fatalf("%s: got %d, want %d", when, got, want)
		}
	}
	push(1, 0, 0)
	push(2, 1, 0)
	expect("with only plain batches", math.MaxInt64)
	push(3, 2, format.FrameTransactional)
	push(4, 3, format.FrameTransactional)
	expect("with two transactional batches", 2)

	r.truncate(2)
	push(2, 1, format.FrameTransactional)
	push(3, 2, format.FrameTransactional)
	push(4, 3, 0)
	apply()
	expect("after a new leader has replaced them", 1)
	apply()
	expect("after one is applied", 2)
	apply()
	expect("after both are applied", math.MaxInt64)
}
