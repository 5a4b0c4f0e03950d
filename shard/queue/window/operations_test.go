package window

import (
	"encoding/hex"
	"math"
	"slices"
	"testing"
)

func TestSpansAndFiltersKeepTheirFormat(t *testing.T) {
	spans := ArchiveSpans{{From: 3, To: 9, Jobs: 2, Base: 0, Next: 2}, {From: 300, To: 301, Jobs: 1, Base: 5, Next: 6}}
	filters := Filters{{"key=a", 0, 7}, {"", 4, math.MaxInt64}}
	ops := []Op{{Kind: MakeSparse}, {Kind: MarkDead, Next: 2, Reason: Rejected}, {Kind: Archive, Next: 2},
		ReplaceSpans(3, 301, 1, spans), filters.Op()}
	w, body, previous := New(0, 1), Header{}.Append(nil), int64(0)
	for _, op := range ops {
		w.Apply(&op, 0)
		body, previous = op.Append(body, previous), op.Next
	}
	snapshot := w.AppendSnapshot(nil)
	const golden = "00000d000006000204008203028303010f03aa02020306020002a3020101050184010014020007056b65793d6104ffffffffffffffff7f00 " +
		"05000000000000000100000000000000d0000100020306020002a30201010501020007056b65793d6104ffffffffffffffff7f00"
	if got := hex.EncodeToString(body) + " " + hex.EncodeToString(snapshot); got != golden {
		t.Errorf("the encoding has changed to %s", got)
	}
	if _, parsed, err := Parse(body, nil); err != nil || !slices.Equal(parsed, ops) {
		t.Errorf("got %+v and %v, want %+v", parsed, err, ops)
	}
	restored, err := Restore(snapshot)
	if err != nil || !slices.Equal(restored.Spans, spans) || !slices.Equal(restored.Filters, filters) || restored.Dead() != 0 {
		t.Fatalf("got %+v and %v, want the spans and filters back", restored, err)
	}
	for i := range snapshot {
		if cut, err := Restore(snapshot[:i]); err == nil && cut.flags() != 0 {
			t.Errorf("a snapshot that is cut after %d bytes was accepted", i)
		}
	}
}
