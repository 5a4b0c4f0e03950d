package main

import "testing"

func TestScheduledMessages(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for seed := range uint64(2) {
			o := simulate(*firstSeed+seed, options{nodes: nodes, scheduled: true})
			if o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -scheduled -nodes %d -seed %d -v",
					o.trace, o.failed, nodes, o.seed)
			}
		}
	}
}
