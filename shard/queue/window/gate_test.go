package window

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
)

// Only the oldest unfinished records of each key can be claimed, and all of those can, no matter in
// which order records finish.
func TestGateReleasesTheOldestJobOfEachKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfN(rapid.Uint64Range(0, 3), 200, 200).Draw(t, "keys")
		ended, w, active := make([]bool, len(keys)), New(0, 0), 0
		gate := func(t *rapid.T) {
			active = rapid.IntRange(1, 3).Draw(t, "active")
			w.Gate(KeyLimits{active, core.RateUnlimited}, nil, 0)
		}
		gate(t)
		t.Repeat(map[string]func(*rapid.T){
			"gate":    gate,
			"sparse":  func(*rapid.T) { w.Apply(&Op{Kind: MakeSparse}, 0) },
			"rest":    func(*rapid.T) { w.Shrink() },
			"compact": func(*rapid.T) { w.Apply(&Op{Kind: Compact}, 0) },
			"admit": func(t *rapid.T) {
				for n := rapid.IntRange(1, 90).Draw(t, "records"); n > 0 && w.Unread() < 200; n-- {
					w.Admit(keys[w.Unread()], 0)
				}
			},
			"end": func(t *rapid.T) {
				op := Op{Kind: rapid.SampledFrom([]OpKind{Settle, MarkDeadLettering, MarkDead}).Draw(t,
					"op"),
					Base: rapid.Int64Range(w.Low(), w.High()).Draw(t, "base")}
				op.Next = min(200, op.Base+rapid.Int64Range(1, 20).Draw(t, "records"))
				w.Apply(&op, 0)
				for o := op.Base; o < op.Next; o++ {
					ended[o] = true
				}
			},
			"": func(t *rapid.T) {
				seen, waiting := map[uint64]int{}, 0
				for o := w.Low(); o < w.High(); o++ {
					want := !ended[o] && o < w.Unread()
					if want && keys[o] != 0 {
						if seen[keys[o]]++; seen[keys[o]] > active {
							want, waiting = false, waiting+1
						}
					}
					if i, ok := w.lookup(o); (ok && w.is(classReady, i)) != want {
						t.Fatalf("record %d can be claimed: %v", o, !want)
					}
				}
				if w.KeyWaiting() != waiting {
					t.Fatalf("%d wait, not %d", w.KeyWaiting(), waiting)
				}
			},
		})
	})
}

func TestIdleRateLimitedKeysAreForgotten(t *testing.T) {
	w := New(0, 0)
	w.Gate(KeyLimits{1, core.PerSecond}, nil, 0)
	for o := range int64(10_000) { // a hundred new keys a second
		now := 1e9 + o*10e6
		w.Admit(uint64(o+1), now)
		if span, _ := w.Claim(&ClaimLimits{Records: 1, End: o + 1, Now: now},
			nil); span.Records != 1 {
			t.Fatalf("record %d waits", o)
		}
		w.Apply(&Op{Kind: Settle, Base: o, Next: o + 1}, 0)
	}
	if n := w.gate.count; n < 100 || n > 500 {
		t.Errorf("%d keys are kept", n)
	}
}

func TestUnblockedRecordsAreBatchedBriefly(t *testing.T) {
	w := New(0, 0)
	w.Gate(KeyLimits{1, core.RateUnlimited}, nil, 0)
	for o := range uint64(2000) { // the first three have one key
		w.Admit(max(o, 2), 0)
	}
	claim := func(now, want int64) {
		t.Helper()
		if s, _ := w.Claim(&ClaimLimits{Records: 2, End: 2000, Now: now}, nil); s.Base != want {
			t.Fatalf("claimed is %+v, not from %d on", s, want)
		}
	}
	claim(0, 0)
	w.Apply(&Op{Kind: Settle, Base: 0, Next: 1}, 0)
	claim(gatherTime-1, 4)
	claim(gatherTime, 1)
}

func TestKeysWithASlowRateAreBounded(t *testing.T) {
	ks := keys{interval: core.PerDay.Interval()}
	const count, step = 2 * idleKeysMax, int64(400e6) // nearly a day's worth
	for i := range int64(count) {
		ks.get(ks.find(uint64(i)+1, i*step)).bucket.Take(i*step, ks.interval, 1)
	}
	ks.sweep(count * step)
	if n := ks.count; n > idleKeysMax || ks.numberOf(count) == 0 {
		t.Errorf("%d keys are kept, and the newest is %v", n, ks.numberOf(count))
	}
}

func TestFinishedKeysTakeNoMemoryWhileManyOthersWait(t *testing.T) {
	const waiting = idleKeysMax + 1
	w := newSparse()
	w.Gate(KeyLimits{1, NoKeyLimits.Rate}, nil, 0)
	for offset := range int64(2 * waiting) {
		if w.Admit(uint64(offset+1), 0); offset >= waiting {
			w.Apply(&Op{Kind: Settle, Base: offset, Next: offset + 1}, 0)
		}
	}
	for offset := range waiting {
		w.Admit(uint64(offset+1), 0)
	}
	if w.gate.last > waiting+1 || w.KeyWaiting() != waiting {
		t.Errorf("there is room for %d keys, and %d jobs wait for theirs, want %d", w.gate.last, w.KeyWaiting(), waiting)
	}
}
