package main

import (
	"os"
	"strings"
	"testing"
)

// checkAccident runs seeds until one has really had the accident. faults is a comma-separated list.
func checkAccident(t *testing.T, faults string, happened func(*injected) int) {
	wanted := runs(1, 2)
	if os.Getenv("PULSEMQ_MUTANTS") != "" {
		wanted = 20
	}
	for seed := *firstSeed; wanted > 0; seed++ {
		o := simulate(seed, options{nodes: 3, only: strings.Split(faults, ",")})
		if o.failed != nil {
			t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes 3 -faults %s -seed %d -v", o.trace,
				o.failed, faults, seed)
		}
		if wanted -= min(1, happened(&o.faults)); seed == *firstSeed+100 {
			t.Fatalf("the accident rarely happens with the faults %q", faults)
		}
	}
}

func TestClustersWithRestoredBackups(t *testing.T) {
	checkAccident(t, "backup", func(i *injected) int { return i.oldCopies })
}

func TestClustersWithClones(t *testing.T) {
	checkAccident(t, "clone", func(i *injected) int { return i.oldCopies })
}

func TestClustersWithCorruptMetadata(t *testing.T) {
	checkAccident(t, "metadata", func(i *injected) int { return i.recoveries })
}

func TestClustersWithMetadataThatCannotBeOpened(t *testing.T) {
	checkAccident(t, "metadata", func(i *injected) int { return min(i.quarantined, i.recoveries) })
}

func TestClustersWithFullDisks(t *testing.T) {
	checkAccident(t, "fill", func(i *injected) int { return i.full })
}

func TestKafkaClientsWithFullDisks(t *testing.T) {
	if o := simulate(301, options{nodes: 3, kafka: true}); o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes 3 -kafka -seed 301 -v", o.trace, o.failed)
	}
}

// The leader and a node that is then replaced commit a batch that the third replica has no room for.
func TestFullDiskAndReplacedNodeLoseNothing(t *testing.T) {
	if o := simulate(3805, options{nodes: 3}); o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes 3 -seed 3805 -v", o.trace, o.failed)
	}
}

func TestStartAfterAKillThatFollowsAQuarantine(t *testing.T) {
	if o := simulate(3894, options{nodes: 3}); o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes 3 -seed 3894 -v", o.trace, o.failed)
	}
}

func TestClustersDeleteStuckReplicas(t *testing.T) {
	checkAccident(t, "fill", func(i *injected) int { return i.deletedReplicas })
}

func TestClustersWithForcedRecovery(t *testing.T) {
	checkAccident(t, "force", func(i *injected) int { return i.lostHistories })
}

// BenchmarkClusterSeed is for profiling: go test ./tools/sim -run - -bench ClusterSeed -cpuprofile FILE.
func BenchmarkClusterSeed(b *testing.B) {
	b.ReportAllocs()
	for seed := uint64(1); b.Loop(); seed++ {
		if o := simulate(seed, options{nodes: 3}); o.failed != nil {
			b.Errorf("seed %d: %v", seed, o.failed)
		}
	}
}

// A follower loses the end of its log in a failed write, while a fetch waits there.
func TestFollowerThatLosesAWriteRedirectsItsReaders(t *testing.T) {
	if o := simulate(4422, options{nodes: 3}); o.failed != nil {
		t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -nodes 3 -seed 4422 -v", o.trace, o.failed)
	}
}
