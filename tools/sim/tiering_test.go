package main

import (
	"slices"
	"testing"
)

func checkTiering(t *testing.T, nodes int, seed uint64) outcome {
	t.Helper()
	o := simulate(seed, options{nodes: nodes, tiering: true})
	if o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -tiering -nodes %d -seed %d -v", o.trace, o.failed,
			nodes, seed)
	}
	return o
}

// The runs must pass, and must reach the situations that they are meant to test. Any change to
// the broker changes what a seed does, so the test continues until every event has occurred.
func TestTiering(t *testing.T) {
	var total tieringCounts
	for i := range runs(4, 100) {
		if i >= 16 && !slices.Contains(total[:], 0) {
			break
		}
		for _, nodes := range []int{1, 3} {
			o := checkTiering(t, nodes, *firstSeed+uint64(i))
			total.add(&o.counts.tiering)
		}
	}
	t.Log(&total)
	for e, n := range total {
		if n == 0 && !testing.Short() {
			t.Errorf("the runs had no %s", tieringEventNames[e])
		}
	}
}

func TestTieringOnFiveNodes(t *testing.T) {
	for i := range runs(1, 4) {
		checkTiering(t, 5, *firstSeed+uint64(i))
	}
}

// Seed 7 has both a clone and a restore.
func TestSameSeedSameTiering(t *testing.T) {
	for _, nodes := range []int{1, 3}[:runs(1, 2)] {
		once, again := checkTiering(t, nodes, 7), checkTiering(t, nodes, 7)
		if once.digest != again.digest {
			t.Errorf("%d nodes: the traces are %x and %x", nodes, once.digest, again.digest)
		}
	}
}
