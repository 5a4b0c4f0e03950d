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
		seeds = 40
	}
	for _, nodes := range []int{1, 3} {
		checkSeeds(t, withPressure(on(nodes, "", "")), seeds, client.CountEvictions, pressure.EventLateDuplicate,
			pressure.EventLargeRejected, pressure.EventFullKill)
	}
}

// Every kind of state must have been rejected, and both kinds of producer evicted.
func TestEveryWorkloadUnderMemoryPressure(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	mix := []options{withPressure(on(3, "transactions", "")), withPressure(on(3, "scheduled,queues", ""))}
	for _, k := range workloadKinds {
		mix = append(mix, withPressure(on(1, k.name, "")))
	}
	checkMix(t, mix, 1, client.MemoryEvents.Counters)
}
