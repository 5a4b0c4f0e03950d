package controller

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestAPauseOfThisNodeIsNoSilenceOfAnother(t *testing.T) {
	var peers Peers
	c := New(1, &peers, 0)
	c.heartbeat(2, []core.NodeID{1}, 0)
	for silence := turnGapMax; silence <= int64(nodeTimeout); silence += stepTime {
		now := int64(time.Hour) + silence
		peers.Advance(now)
		if want := silence == int64(nodeTimeout); peers.Down(2) != want || c.dead(2, now) != want {
			t.Fatalf("after a pause and %v of silence, down is %t and dead is %t, want %t",
				time.Duration(silence), peers.Down(2), c.dead(2, now), want)
		}
	}
}

func TestARestartedNodeIsDeadUntilItHearsTheController(t *testing.T) {
	var peers Peers
	c := New(1, &peers, 0)
	c.heartbeat(2, []core.NodeID{1}, 0)
	peers.NodeExited(2)
	if c.heartbeat(2, nil, stepTime); peers.Down(2) || !c.dead(2, stepTime) {
		t.Error("the node should be up, and still dead for the controller")
	}
	if c.heartbeat(2, []core.NodeID{1}, stepTime); !c.alive(2) {
		t.Error("the node should be alive once it hears the controller")
	}
}
