package controller

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestFailedNodeLosesItsLeadersButNothingElse(t *testing.T) {
	w := steady(t, 3)
	w.nodes[3].end()
	w.c.Failed = []core.NodeID{3}
	for range 4 {
		w.step()
	}
	if led := w.m.Node(3).Leaders; led != 0 {
		t.Errorf("the failed node still leads %d partitions after 400 ms", led)
	}
	if w.c.dead(3, w.now) || !w.c.fit(3, w.now) {
		t.Error("the failed node already counts as dead, which cancels replica moves to it")
	}
}
