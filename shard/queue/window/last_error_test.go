package window

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
)

func TestLastErrorsSurviveLogsAndSnapshots(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w, want := New(0, 0), map[int64]string{}
		for i := range rapid.IntRange(1, 30).Draw(t, "ops") {
			op := Op{Kind: rapid.SampledFrom([]OpKind{Fail, Fail, Retry, Settle, MarkDead, Compact,
				OpenBreaker}).Draw(t, "kind"), Attempts: rapid.Uint16Range(0, 2).Draw(t, "attempts"),
				Base: rapid.Int64Range(0, 20).Draw(t, "base")}
			op.Next = op.Base + rapid.Int64Range(1, 5).Draw(t, "records")
			if op.Kind == Fail && i%4 > 0 {
				op.Text = fmt.Sprint("error ", i)
			}
			_, stored, err := Parse(op.Append(Header{}.Append(nil), 0), nil)
			if err != nil {
				t.Fatal(err)
			}
			w.Apply(&stored[0], core.QueueTextBytesMax)
			for o := op.Base; o < op.Next && op.Kind != Compact && op.Kind != OpenBreaker; o++ {
				if !w.Pending(o) || op.Attempts == 0 {
					delete(want, o)
				} else if op.Kind == Fail {
					want[o] = op.Text
				}
			}
		}
		snapshot := w.AppendSnapshot(nil)
		restored, err := Restore(snapshot)
		if err != nil || len(snapshot) > w.Bytes() || restored.TextBytes() != w.TextBytes() ||
			!bytes.Equal(restored.AppendSnapshot(nil), snapshot) {
			t.Fatalf("the snapshot %x does not restore the window: %v", snapshot, err)
		}
		for l, ok := restored.Find(0, nil); ok; l, ok = restored.Find(l.Offset+1, nil) {
			if l.Text != want[l.Offset] {
				t.Fatalf("record %d has the error %q, want %q", l.Offset, l.Text, want[l.Offset])
			}
		}
	})
}

func TestLastErrorsLeaveRoomForDeadLetters(t *testing.T) {
	w := New(0, 0)
	w.Apply(&Op{Kind: Fail, Next: 10_000, Attempts: 1, Text: string(make([]byte, 256))},
		core.QueueTextBytesMax)
	if used := w.TextBytes(); used == 0 || used > core.QueueTextBytesMax/2 {
		t.Errorf("last errors use %d of %d bytes", used, core.QueueTextBytesMax)
	}
}
