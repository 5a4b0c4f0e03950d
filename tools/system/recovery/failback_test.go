package main

import (
	"slices"
	"testing"
)

func TestFixedFailbacksHaveEveryPart(t *testing.T) {
	for _, part := range partNames() {
		if !slices.ContainsFunc(failbackHistories(), func(h history) bool { return h.uses(part) }) {
			t.Errorf("no fixed history on the route %s has %s", failbackRoute, part)
		}
	}
}

func TestConsecutiveSeedsReachEveryRoute(t *testing.T) {
	seen := map[string]bool{}
	for seed := range 2 * len(routes) {
		seen[generateForAnyRoute(seed).route] = true
	}
	if len(seen) != len(routes) {
		t.Errorf("got the routes %v, want all %d", seen, len(routes))
	}
}
