package controller

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// leaderMoves runs the world for some time, and returns how often each partition got a new leader.
func (w *world) leaderMoves(d time.Duration) map[core.PartitionID]int {
	leaders, moves := map[core.PartitionID]core.NodeID{}, map[core.PartitionID]int{}
	for range int64(d) / stepTime {
		w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
			if before := leaders[id]; before != 0 && before != a.Leader {
				moves[id]++
			}
			leaders[id] = a.Leader
			return true
		})
		w.step()
	}
	return moves
}

// afterRestart returns a world in which node 3 has just returned after 10 seconds, and node 1 has all leaders.
func afterRestart(t *testing.T, newController bool) *world {
	w := steady(t, 3)
	w.leaderMoves(2 * healthyAfter)
	if w.nodes[3].end(); newController {
		w.c = New(2, &Peers{}, w.now)
	}
	w.c.peers.NodeExited(3)
	w.until(50, "every partition is led", w.served)
	w.leadBy(1)
	w.leaderMoves(10 * time.Second)
	w.nodes[3].up = true
	return w
}

func TestRestartCausesOneBalancingPass(t *testing.T) {
	for _, newController := range []bool{false, true} {
		w := afterRestart(t, newController)
		total := 0
		for _, moves := range w.leaderMoves(2 * healthyAfter) {
			total += moves
		}
		if led := w.m.Node(3).Leaders; total != 20 || led != 10 {
			t.Errorf("new controller %v: %d moves gave node 3 %d leaders, want 20 and 10", newController, total, led)
		}
	}
}

func TestNodeThatKeepsCrashingDoesNotPreventBalancing(t *testing.T) {
	w := afterRestart(t, false)
	for range 2 {
		w.leaderMoves(healthyAfter - 3*time.Second)
		w.c.peers.NodeExited(3)
	}
	if led := w.m.Node(2).Leaders; led != 15 {
		t.Errorf("node 2 leads %d partitions, want 15", led)
	}
}
