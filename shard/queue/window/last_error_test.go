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
				op.Text, op.SharesText = fmt.Sprint("error ", i%7), rapid.Bool().Draw(t, "shares")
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

// The budget is nearly used up, so a replica that counted differently would keep other errors.
func TestReplicasKeepTheSameLastErrors(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		leader, follower := New(0, 0), New(0, 0)
		apply := func(w *Window, op Op) { w.Apply(&op, textReserved+100-w.TextBytes()) }
		for range 30 {
			op := Op{Kind: rapid.SampledFrom([]OpKind{Fail, Fail, Fail, Settle}).Draw(t, "kind"), Attempts: 1,
				Base: rapid.Int64Range(0, 8).Draw(t, "base"), SharesText: rapid.Bool().Draw(t, "shares"),
				Text: rapid.SampledFrom([]string{"", "timeout", "connection refused"}).Draw(t, "text")}
			op.Next = op.Base + rapid.Int64Range(1, 4).Draw(t, "records")
			_, stored, err := Parse(op.Append(Header{}.Append(nil), 0), nil)
			if err != nil {
				t.Fatal(err)
			}
			apply(leader.Clone(), op) // it must not affect the original
			apply(leader, op)
			apply(follower, stored[0])
			got, want := follower.AppendSnapshot(nil), leader.AppendSnapshot(nil)
			if follower, err = Restore(got); err != nil || !bytes.Equal(got, want) || follower.TextBytes() != leader.TextBytes() {
				t.Fatalf("the follower has %x, want %x: %v", got, want, err)
			}
		}
	})
}

func TestLastErrorVectors(t *testing.T) {
	for _, test := range []struct {
		shares     bool
		op, errors string
	}{
		{false, "0b0002010001026162", "02" + "0001026162" + "0101026162"},
		{true, "8a0002010001026162", "0002" + "0000026162" + "0100"},
	} {
		w, op := New(0, 0), Op{Kind: Fail, Next: 2, Attempts: 1, Text: "ab", SharesText: test.shares}
		w.Apply(&op, core.QueueTextBytesMax)
		if got, want := fmt.Sprintf("%x %x", op.Append(nil, 0), w.errors.append(nil)), test.op+" "+test.errors; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
