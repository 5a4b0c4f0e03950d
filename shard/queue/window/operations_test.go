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

func TestExtraFailureRangesUseTheRoomForText(t *testing.T) {
	allow := Op{Kind: AllowFailures, Next: 300}
	body := allow.Append(Header{}.Append(nil), 0)
	if _, ops, err := Parse(body, nil); err != nil || ops[0] != allow || hex.EncodeToString(body) != "00008900ac02" {
		t.Fatalf("got %+v and %v from %x, want %+v", ops, err, body, allow)
	}
	for room, want := range map[int]int{0: 16, failuresReserved + 10*extraRangeBytes: 26, 1 << 20: 300} {
		w := New(0, 1)
		w.Apply(&Op{Kind: MakeSparse}, 0)
		for offset := int64(0); offset < 800; offset += 2 {
			op := &Op{Kind: MarkDead, Base: offset, Next: offset + 1}
			w.Failures.Apply(w, op, 0, w.Failures.RangesAllowed(allow.Next, room-w.TextBytes()))
		}
		snapshot := w.AppendSnapshot(nil)
		restored, err := Restore(snapshot)
		if err != nil || len(restored.Failures.ranges) != want || len(snapshot) > w.Bytes() {
			t.Errorf("with room for %d bytes: %v, and %d ranges in %d bytes; want %d in at most %d",
				room, err, len(w.Failures.ranges), len(snapshot), want, w.Bytes())
		}
	}
}
