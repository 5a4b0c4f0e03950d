package window

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
)

// Whatever ends records, in whichever order, exactly the oldest of each key can be claimed.
func TestGateOpensForTheOldestOfEachKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfN(rapid.Uint64Range(0, 3), 200, 200).Draw(t, "keys")
		ended, w, active := make([]bool, len(keys)), New(0, 0), 0
		gate := func(t *rapid.T) {
			active = rapid.IntRange(1, 3).Draw(t, "active")
			w.Gate(KeyLimits{active, core.CountUnlimited}, 0)
		}
		gate(t)
		t.Repeat(map[string]func(*rapid.T){
			"gate": gate,
			"rest": func(*rapid.T) { w.Rest() },
			"admit": func(t *rapid.T) {
				for n := rapid.IntRange(1, 90).Draw(t, "records"); n > 0 && w.Unread() < 200; n-- {
					w.Admit(keys[w.Unread()], 0)
				}
			},
			"end": func(t *rapid.T) {
				op := Op{Kind: rapid.SampledFrom([]OpKind{Settle, MarkDying, MarkDead}).Draw(t,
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
					if got := w.nextReady(o) == o; got != want {
						t.Fatalf("record %d can be claimed: %v", o, got)
					}
				}
				if w.KeyWaiting() != waiting || len(w.gate.byHash) != len(seen) {
					t.Fatalf("%d wait, not %d; %d keys are kept, not %d", w.KeyWaiting(), waiting,
						len(w.gate.byHash), len(seen))
				}
			},
		})
	})
}

func TestKeysWithARateAreForgotten(t *testing.T) {
	w := New(0, 0)
	w.Gate(KeyLimits{1, 1}, 0)
	for o := range int64(10_000) { // a hundred new keys a second
		now := 1e9 + o*10e6
		w.Admit(uint64(o+1), now)
		if span, _ := w.Claim(&ClaimLimits{Records: 1, End: o + 1, Now: now},
			nil); span.Records != 1 {
			t.Fatalf("record %d waits", o)
		}
		w.Apply(&Op{Kind: Settle, Base: o, Next: o + 1}, 0)
	}
	if n := len(w.gate.byHash); n < 100 || n > 300 {
		t.Errorf("%d keys are kept", n)
	}
}
