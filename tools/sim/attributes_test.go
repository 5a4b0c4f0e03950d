package main

import "testing"

func TestExpiryAndDeduplication(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for seed := range uint64(3) {
			o := simulate(*firstSeed+seed, options{nodes: nodes, attributes: true})
			if o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -attributes -nodes %d -seed %d -v",
					o.trace, o.failed, nodes, o.seed)
			}
		}
	}
}
