package main

import (
	"runtime"

	"github.com/pulsemq/pulsemq/core"
)

// unpinnedThreads is the number of threads that the Go scheduler needs in addition to the pinned
// ones, so that the garbage collector never waits for a pinned thread.
const unpinnedThreads = 2

// processors assigns the available CPUs to shards, from the last down, and to reactors, from the
// first up. If pinning is off or there are too few CPUs, both results are nil and the kernel
// decides.
//
// They are also nil under a CPU quota. A quota does not reserve particular CPUs, so two containers
// could pin themselves to the same ones.
func processors(broker *core.BrokerConfig, allowed []int, quota bool) (shards, reactors []int) {
	if need := broker.Shards + broker.Reactors + unpinnedThreads; runtime.GOMAXPROCS(0) < need {
		runtime.GOMAXPROCS(need)
	}
	if !broker.PinThreads || quota || broker.Shards+broker.Reactors > len(allowed) {
		return nil, nil
	}
	for i := range broker.Shards {
		shards = append(shards, allowed[len(allowed)-1-i])
	}
	return shards, append(reactors, allowed[:broker.Reactors]...)
}
