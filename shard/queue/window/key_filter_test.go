package window

import (
	"slices"
	"testing"
)

// Jobs with distinct keys keep arriving, and the oldest end. The committed copy only applies the stored ops.
func TestKeyFilterHasEveryWaitingKeyAndFewOthers(t *testing.T) {
	const step, waitingMax = 1000, 20_000
	serving, committed := newSparse(), newSparse()
	serving.Gate(KeyLimits{1, NoKeyLimits.Rate}, nil, 0)
	store := func(op Op) {
		_, ops, err := Parse(op.Append(Header{}.Append(nil), 0), nil)
		if err != nil || !slices.Equal(ops, []Op{op}) {
			t.Fatalf("op %d was parsed differently: %v", op.Kind, err)
		}
		serving.Apply(&op, 0)
		committed.Apply(&ops[0], 0)
	}
	hash := func(offset int64) uint64 { return uint64(offset+1) * uint64(offset+1) }
	for next := int64(step); next <= 10*waitingMax; next += step {
		for offset := next - step; offset < next; offset++ {
			serving.Admit(hash(offset), 0)
		}
		store(Op{Kind: Retry, Base: next - step, Next: next, Attempts: 1, Time: 1})
		store(Op{Kind: Settle, Next: max(0, next-waitingMax)})
		for op, due := serving.NextKeyNote(step, 1<<20); due; op, due = serving.NextKeyNote(step, 1<<20) {
			store(op)
		}
		snapshot := committed.AppendSnapshot(nil)
		restored, err := Restore(snapshot)
		if err != nil || len(snapshot) > committed.Bytes() || restored.KeyFilter.Below <= next-step {
			t.Fatalf("at %d: %d of at most %d bytes, filter below %d: %v", next, len(snapshot), committed.Bytes(), committed.KeyFilter.Below, err)
		}
		f, mistaken := &restored.KeyFilter, 0
		for offset := restored.Start(); offset < f.Below; offset++ {
			if !f.MayHave(hash(offset)) {
				t.Fatalf("at %d: the filter lacks the key of job %d", next, offset)
			}
		}
		for offset := next; offset < next+step; offset++ {
			if f.MayHave(hash(offset)) {
				mistaken++
			}
		}
		if mistaken > step/20 {
			t.Fatalf("at %d: the filter has %d of %d new keys, want at most 5%%", next, mistaken, step)
		}
	}
}
