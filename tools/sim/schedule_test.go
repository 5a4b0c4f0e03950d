package main

import (
	"os"
	"testing"
)

func TestScheduledMessages(t *testing.T) {
	runs := uint64(2)
	if os.Getenv("PULSEMQ_MUTANTS") != "" {
		runs = 100
	}
	for seed := range runs {
		for _, of := range []options{{nodes: 1}, {nodes: 1, faulty: true}, {nodes: 3}} {
			of.scheduled = true
			if o := simulate(*firstSeed+seed, of); o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -scheduled -nodes %d -messages=%v -seed %d -v",
					o.trace, o.failed, of.nodes, of.faulty, o.seed)
			}
		}
	}
}
