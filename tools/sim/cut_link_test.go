package main

import "testing"

// The seeds choose the link. Three nodes have 9 choices, and five have 30.
func TestWorkContinuesWhileOneLinkIsCut(t *testing.T) {
	for name, c := range map[string]struct {
		options
		seeds int
	}{
		"three nodes": {on(3, "queues,kafka,scheduled,order,transactions", ""), runs(1, 9)},
		"five nodes":  {on(5, "any", ""), runs(0, 6)},
	} {
		c.cutLink = true
		t.Run(name, func(t *testing.T) { checkSeeds(t, c.options, c.seeds) })
	}
}
