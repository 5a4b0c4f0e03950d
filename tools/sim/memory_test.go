package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/workload/pressure"
)

func withPressure(o options) options {
	o.memory = true
	return o
}

func TestMemoryPressure(t *testing.T) {
	seeds := runs(1, 3)
	if underMutants() {
		seeds = 25
	}
	for _, of := range []options{on(3, "", ""), on(1, "attributes", "")}[:runs(1, 2)] {
		checkSeeds(t, withPressure(of), seeds, client.CountEvictions, pressure.EventLateDuplicate,
			pressure.EventLargeRejected, pressure.EventFullKill)
	}
}

// Every kind of state must have been rejected, and both kinds of producer evicted.
func TestEveryWorkloadUnderMemoryPressure(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for i, k := range workloadKinds {
		checkSeed(t, withPressure(on(1, k.name, "")), *firstSeed+uint64(i))
	}
	checkSeeds(t, withPressure(on(3, "transactions,scheduled,attributes,queues", "kill,move")), 1,
		client.MemoryEvents.Counters...)
}
