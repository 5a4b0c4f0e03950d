package main

import "testing"

func checkClusters(t *testing.T, nodes int, runs uint64) (did counts) {
	t.Helper()
	for seed := range runs {
		o := simulate(*firstSeed+seed, options{nodes: nodes})
		if did.add(&o.counts); o.failed != nil {
			t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes %d -seed %d -v", o.trace, o.failed,
				nodes, o.seed)
		}
	}
	return did
}

func TestClustersOfThree(t *testing.T) {
	if did := checkClusters(t, 3, 12); did.acks == 0 || did.shown == 0 || did.joins == 0 {
		t.Errorf("the runs have done too little: %+v", did)
	}
}

func TestClustersOfFive(t *testing.T) { checkClusters(t, 5, 3) }

func TestSameSeedSameCluster(t *testing.T) {
	for seed := uint64(1); seed <= 2; seed++ {
		once, again := simulate(seed, options{nodes: 3}), simulate(seed, options{nodes: 3})
		if once.digest != again.digest {
			t.Errorf("seed %d: the traces are %x and %x", seed, once.digest, again.digest)
		}
	}
}
