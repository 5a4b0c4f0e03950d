package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

var (
	firstSeed = flag.Uint64("sim.seed", 1, "seed of the first run")
	mostRuns  = flag.Int("sim.runs", 12, "number of runs of TestRuns")
)

// runs returns how many seeds a test simulates: all of them, or fewer under -short.
func runs(short, all int) int {
	if testing.Short() {
		return min(short, all)
	}
	return all
}

// underMutants reports whether tools/repo/mutants runs the test. Any change to the broker changes what a
// seed does, so a test then needs enough seeds to meet a missing rule anyway.
func underMutants() bool { return os.Getenv("PULSEMQ_MUTANTS") != "" }

// on returns the options for comma-separated workloads and faults. An empty list is the default.
func on(nodes int, workloads, faults string) options {
	split := func(list string) []string {
		return slices.DeleteFunc(strings.Split(list, ","), func(s string) bool { return s == "" })
	}
	o := options{nodes: nodes}
	o.workloads, o.faults = append(o.workloads, split(workloads)...), append(o.faults, split(faults)...)
	return o
}

func checkSeed(t *testing.T, of options, seed uint64) outcome {
	t.Helper()
	if err := of.validate(); err != nil {
		t.Fatal(err)
	}
	o := simulate(seed, of)
	if o.failed != nil {
		t.Fatalf("%s\n%s", o.trace, o.failure(of))
	}
	return o
}

// checkSeeds runs some seeds, and then more until each of the wanted things has happened.
func checkSeeds(t *testing.T, of options, seeds int, wanted ...world.Counter) {
	t.Helper()
	checkMix(t, []options{of}, seeds, wanted)
}

// checkMix is like checkSeeds, but runs each seed with several options.
func checkMix(t *testing.T, mix []options, seeds int, wanted []world.Counter) {
	t.Helper()
	var total world.Counts
	missing := slices.Clone(wanted)
	for i := 0; i < seeds || len(missing) > 0; i++ {
		if i == seeds+300 {
			t.Fatalf("%d seeds had no %v", i, missing)
		}
		for _, of := range mix {
			o := checkSeed(t, of, *firstSeed+uint64(i))
			total.Add(&o.counts)
		}
		missing = slices.DeleteFunc(missing, func(c world.Counter) bool { return total[c] > 0 })
	}
	t.Log(&total)
}

func TestRuns(t *testing.T) { checkSeeds(t, options{nodes: 1}, runs(3, *mostRuns), client.CountAcks) }

func TestRunsWithFaultyMessages(t *testing.T) {
	of := on(1, "groups,queues", "")
	of.faultyMessages = true
	checkSeeds(t, of, runs(1, 8), world.CountLost, client.CountCommits, client.CountSettled)
}

// The same seed gives the same run, to the last event. Seed 7 of tiering has a clone and a restore.
func TestSameSeedSameTrace(t *testing.T) {
	mix := []options{on(1, "transactions", ""), on(3, "", ""), on(1, "tiering", ""), on(1, "groups,queues", ""),
		on(3, "transactions,tiering", ""), withPressure(on(3, "kafka", ""))}
	for _, of := range mix[:runs(3, len(mix))] {
		if once, again := checkSeed(t, of, 7), checkSeed(t, of, 7); once != again {
			t.Errorf("%v: the traces are %x and %x", of, once.digest, again.digest)
		}
	}
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	for want, of := range map[string]options{
		"must be 1 or":      on(2, "", ""),
		`no fault "split"`:  on(1, "", "split"),
		`no workload "job"`: on(3, "job", ""),
	} {
		if err := of.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: the error is %v, want %q", of, err, want)
		}
	}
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
