package window

import (
	"encoding/hex"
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
