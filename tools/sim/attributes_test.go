package main

import "testing"

func TestExpiryAndDeduplication(t *testing.T) {
	onOneNodeAndThree(t, 3, "-attributes", options{attributes: true})
}

func TestRequestsAndReplies(t *testing.T) {
	onOneNodeAndThree(t, 2, "-requests", options{requests: true})
}

func onOneNodeAndThree(t *testing.T, seeds uint64, flag string, with options) {
	for _, with.nodes = range []int{1, 3} {
		for seed := range seeds {
			if o := simulate(*firstSeed+seed, with); o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim %s -nodes %d -seed %d -v",
					o.trace, o.failed, flag, with.nodes, o.seed)
			}
		}
	}
}
