package window

import "testing"

// After a seek, the same records may fail again. They are dead-lettered in sequence order, so that
// none is skipped.
func TestDeadLetteringAfterAReset(t *testing.T) {
	w := New(0, 1)
	w.Apply(&Op{Kind: MarkDeadLettering, Base: 0, Next: 2, Reason: Nacked}, 0)
	w.Reset(0)
	w.Apply(&Op{Kind: MarkDeadLettering, Base: 1, Next: 4, Reason: Nacked}, 0)
	w.Apply(&Op{Kind: MarkDeadLettering, Base: 0, Next: 1, Reason: Nacked}, 0)
	list := w.AppendDeadLettering(nil, 0, 10)
	if len(list) != 4 {
		t.Fatalf("%d records are dying, want 4: %+v", len(list), list)
	}
	for i := 1; i < len(list); i++ {
		if list[i].Sequence <= list[i-1].Sequence {
			t.Fatalf("out of order: %+v", list)
		}
	}
}
