package main

import (
	"os"
	"strings"
	"testing"
)

// checkClusters does a few runs with some kinds of faults, or all. Any change of the broker makes
// other runs of the same seeds, so tools/mutants has it do enough to meet a missing rule anyway.
func checkClusters(t *testing.T, nodes int, faults ...string) {
	seeds, flags := uint64(runs(1, 2)), ""
	if os.Getenv("PULSEMQ_MUTANTS") != "" {
		seeds = 100
	}
	if faults != nil {
		flags = " -faults " + strings.Join(faults, ",")
	}
	for seed := range seeds {
		if o := simulate(*firstSeed+seed, options{nodes: nodes, only: faults}); o.failed != nil {
			t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes %d%s -seed %d -v", o.trace,
				o.failed, nodes, flags, o.seed)
		}
	}
}

func TestClustersWithCrashes(t *testing.T) {
	checkClusters(t, 3, "kill", "stop", "power", "blackout")
}
func TestClustersWithCuts(t *testing.T)   { checkClusters(t, 3, "split", "cut", "delay") }
func TestClustersWithPauses(t *testing.T) { checkClusters(t, 3, "pause") }
func TestClustersWithBadDisks(t *testing.T) {
	checkClusters(t, 3, "stuck", "disk", "full", "flip")
}
func TestClustersWithMoves(t *testing.T)       { checkClusters(t, 3, "move", "drain", "exchange") }
func TestClustersWithLostDisks(t *testing.T)   { checkClusters(t, 3, "replace", "blackout") }
func TestClustersWithOldCopies(t *testing.T)   { checkClusters(t, 3, "restore") }
func TestClustersWithAWrongDate(t *testing.T)  { checkClusters(t, 3, "date", "move") }
func TestClustersWithFirewalls(t *testing.T)   { checkClusters(t, 3, "reject") }
func TestClustersWithFailedReads(t *testing.T) { checkClusters(t, 3, "read") }
func TestClustersOfFive(t *testing.T)          { checkClusters(t, 5) }

func TestClustersAmongStrangers(t *testing.T) {
	// A second cluster accounts for two of the changed addresses.
	checkAccident(t, "address,stranger", func(i *injected) int { return min(i.strangers, max(0, i.moved-2)) })
}

func TestSameSeedSameCluster(t *testing.T) {
	once, again := simulate(1, options{nodes: 3}), simulate(1, options{nodes: 3})
	if once.digest != again.digest {
		t.Errorf("the traces are %x and %x", once.digest, again.digest)
	}
}

// Seeds that have found what one run in a thousand meets.
func TestKeptSeedsOfClusters(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for name, run := range map[string]struct {
		nodes int
		seed  uint64
	}{
		"damage that only the leader has, uncommitted":         {3, 1988},
		"a copy with a gap for a follower that has it":         {3, 4990},
		"an election after a start that met damage":            {3, 43564},
		"a replica that no start can open":                     {3, 80003},
		"a suspect is offered a copy behind entries":           {5, 126203},
		"a stop while a heartbeat waits for its topic":         {3, 122827},
		"a heartbeat at a deposed coordinator":                 {5, 5421},
		"durability is lowered under a follower's reader":      {3, 7096},
		"a lost drain is carried out behind its undrain":       {3, 124682},
		"a consumer that is far behind and slow":               {5, 123968},
		"a full disk blocks a follower's cache":                {3, 5187},
		"a stop before a lease is committed":                   {3, 935},
		"a slow clock after a blackout, with one node cut off": {3, 1094},
		"a disk fault while the metadata log is corrupted":     {3, 4955},
	} {
		if o := simulate(run.seed, options{nodes: run.nodes}); o.failed != nil {
			t.Errorf("%s: %v", name, o.failed)
		}
	}
}
