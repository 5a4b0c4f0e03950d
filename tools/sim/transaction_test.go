package main

import (
	"slices"
	"testing"
)

func checkTransactions(t *testing.T, nodes int, seed uint64) outcome {
	t.Helper()
	o := simulate(seed, options{nodes: nodes, transactions: true})
	if o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -transactions -nodes %d -seed %d -v", o.trace,
			o.failed, nodes, seed)
	}
	return o
}

// The runs must pass, and must reach the situations that they are meant to test. Any change to
// the broker changes what a seed does, so the test continues until every event has occurred.
func TestTransactions(t *testing.T) {
	var total transactionCounts
	for i := range runs(int(clientKinds), 300) {
		if i >= 2*int(clientKinds) && !slices.Contains(total[:], 0) {
			break
		}
		for _, nodes := range []int{1, 3} {
			o := checkTransactions(t, nodes, *firstSeed+uint64(i))
			total.add(&o.counts.transactions)
		}
	}
	t.Log(&total)
	for e, n := range total {
		if n == 0 && !testing.Short() {
			t.Errorf("the runs had no %s", transactionEventNames[e])
		}
	}
}

func TestSameSeedSameTransactions(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		once, again := checkTransactions(t, nodes, 1), checkTransactions(t, nodes, 1)
		if once.digest != again.digest {
			t.Errorf("%d nodes: the traces are %x and %x", nodes, once.digest, again.digest)
		}
	}
}
