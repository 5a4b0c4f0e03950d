package main

import "testing"

func TestJobsAreNeitherLostNorRerun(t *testing.T) {
	for nodes, runs := range map[int]uint64{1: 3, 3: 1} {
		for seed := range runs {
			if o := simulate(*firstSeed+seed, options{nodes: nodes, jobs: true}); o.failed != nil {
				t.Fatalf("%s\n%v\nrepeat it: go run ./tools/sim -jobs -nodes %d -seed %d -v",
					o.trace, o.failed, nodes, o.seed)
			}
		}
	}
}
