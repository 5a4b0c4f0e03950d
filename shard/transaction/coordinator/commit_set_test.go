package coordinator

import (
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestCommitSetKeepsExactlyItsNewestCounters(t *testing.T) {
	random, s := rand.New(rand.NewPCG(1, 2)), newState()
	added, newest := map[int64]bool{}, int64(0)
	for i := range int64(3000) {
		counter := max(0, 300*i-random.Int64N(500_000)) + i/2500*countersPerLoss
		if err := s.apply(&reader{core.Decoder{Rest: appendCommits(nil, counter/8, []byte{1 << (counter % 8)})}}); err != nil {
			t.Fatal(err)
		}
		added[counter], newest = true, max(newest, counter)
	}
	s.counter = newest + 1
	restored := newState()
	if err := restored.Restore(s.AppendState(nil)); err != nil || len(s.forgottenCommits.bits) > commitSetBytesMax {
		t.Fatalf("the set has %d bytes, and restoring it returns %v", len(s.forgottenCommits.bits), err)
	}
	for base := range added {
		for counter := base; counter < base+3; counter++ {
			want := added[counter] && counter/8 > newest/8-commitSetBytesMax
			if restored.forgottenCommits.has(core.Producer{ID: core.TransactionalProducer(3, counter)}) != want {
				t.Fatalf("counter %d of %d: want %t", counter, newest, want)
			}
		}
	}
}
