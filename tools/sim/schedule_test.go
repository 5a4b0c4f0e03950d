package main

import "testing"

func TestScheduledMessages(t *testing.T) {
	for seed := range uint64(2) {
		for _, of := range []options{{nodes: 1}, {nodes: 1, faulty: true}, {nodes: 3}} {
			of.scheduled = true
			if o := simulate(*firstSeed+seed, of); o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -scheduled -nodes %d -messages=%v -seed %d -v",
					o.trace, o.failed, of.nodes, of.faulty, o.seed)
			}
		}
	}
}
