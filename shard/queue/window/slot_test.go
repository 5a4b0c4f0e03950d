package window

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"testing"
)

func TestAWaitingRecordCostsTwoSlots(t *testing.T) {
	w := New(7, 1)
	for base := int64(8); base < 1_000_000; base += 50_000 {
		w.Apply(&Op{Kind: Settle, Base: base, Next: base + 50_000}, 0)
		w.Apply(&Op{Kind: Compact}, 0)
	}
	w.Apply(&Op{Kind: OpenBreaker}, 0)
	const want = "0e" + "0000000000000001" + "0002" + "010000" + "c0843d8200" + "0001"
	snapshot := w.AppendSnapshot(nil)
	w, err := Restore(snapshot)
	if err != nil || hex.EncodeToString(snapshot) != want {
		t.Fatalf("the snapshot is %x: %v", snapshot, err)
	}
	if w.Records() != 2 || w.Low() != 7 || w.High() != 1_000_008 || !w.BreakerOpen {
		t.Fatalf("restored is %+v", w)
	}
	w.Reset(3)
	if w.check(t); w.Low() != 3 || w.High() != 3 {
		t.Fatalf("after a seek it is from %d to %d", w.Low(), w.High())
	}
}

func newSparse() *Window {
	w := New(0, 1)
	w.Apply(&Op{Kind: MakeSparse}, 0)
	return w
}

func TestSparseSnapshotFormat(t *testing.T) {
	w := newSparse()
	for _, op := range []Op{{Kind: Retry, Base: 0, Next: 2, Attempts: 3, Time: 0x1234},
		{Kind: Settle, Base: 2, Next: 1002}, {Kind: MarkDeadLettering, Base: 1002, Next: 1004, Reason: Rejected, Text: "no"},
		{Kind: Settle, Base: 1005, Next: 1010}} {
		w.Apply(&op, 100)
	}
	const want = "01" + "0000000000000001" + "02" + "00000005" + "00" + "2000600000001234" + "0101" +
		"d00f" + "6000000000012002" + "6e6f" + "0101" + "00" + "0000000000000000" + "05"
	if got := hex.EncodeToString(w.AppendSnapshot(nil)); got != want {
		t.Fatalf("the snapshot is %s, want %s", got, want)
	}
}

// Jobs wait, come due and finish in random order, over many compactions. Each is delivered in the tick
// in which it is due, and a replica that only applies the ops has the same state.
func TestManyWaitingRecords(t *testing.T) {
	w, replica, random := newSparse(), newSparse(), rand.New(rand.NewPCG(1, 2))
	apply := func(op Op) {
		w.Apply(&op, 0)
		replica.Apply(&op, 0)
	}
	due, peak := map[int64]int64{}, 0
	for now := int64(1); now <= 300 || len(due) > 0; now++ {
		w.Expire(0, now, 0, noRest, onTime)
		limits := ClaimLimits{Records: 100, End: min(now, 300) * 500, WindowMax: 100}
		for w.Claimable(&limits) {
			s := deliver(w, limits, 1)
			for i := w.nextOf(classLeased, w.low); i < w.high; i = w.nextOf(classLeased, w.slotOf(s.Base)) {
				r := *w.at(i)
				if at, waits := due[r.offset]; waits != (r.attempts > 1) || waits && at != now {
					t.Fatalf("record %+v is delivered at %d, and was due at %d", r, now, at)
				}
				op := Op{Kind: Settle, Base: r.offset, Next: r.offset + 1}
				if delete(due, r.offset); random.IntN(4) == 0 {
					op.Kind, op.Attempts, op.Time = Retry, r.attempts, now+1+random.Int64N(200)
					due[r.offset] = op.Time
				}
				apply(op)
			}
		}
		if peak = max(peak, len(due)); w.Size() != len(due) || now > 5000 {
			t.Fatalf("at %d, the window has %d records and %d wait", now, w.Size(), len(due))
		}
		if now%100 == 0 {
			w.check(t)
			snapshot := replica.AppendSnapshot(nil)
			if replica, _ = Restore(snapshot); replica == nil || !bytes.Equal(w.AppendSnapshot(nil), snapshot) {
				t.Fatalf("at %d, the replica's state differs", now)
			}
		}
	}
	if slots := len(w.blocks) * blockSlots; w.Low() != 150_000 || slots > 3*peak {
		t.Fatalf("low is %d, and %d waiting records took %d slots", w.Low(), peak, slots)
	}
}
