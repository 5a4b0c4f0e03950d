package silence

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func (s *scene) pause(n *world.Node, lasts time.Duration) {
	n.PausedUntil = max(n.PausedUntil, s.Clock.Elapsed+int64(lasts))
}

func lossyLinks(s *scene) {
	for _, n := range s.Nodes {
		n.Lag, n.LossPercent = 80e6, 1
	}
}

func TestHealthyClusterHasNoFailover(t *testing.T) {
	usual := all(3, core.FailureTimeoutDefault)
	lasts := int64(10 * time.Minute)
	if testing.Short() {
		lasts = int64(30 * time.Second)
	}
	for _, c := range []struct {
		name     string
		timeouts []time.Duration
		disturb  func(*scene)
	}{
		{"pauses of 100 ms", usual, func(s *scene) {
			s.Every(1e9, func() bool {
				s.pause(world.Pick(s.World, s.Nodes...), 100*time.Millisecond)
				return true
			})
		}},
		{"a CPU quota on one node", usual, func(s *scene) { fault.Slow(s.Nodes[s.Controller()-1], health.CPU, 150e6) }},
		{"a CPU quota on all nodes", usual, func(s *scene) {
			for _, n := range s.Nodes {
				fault.Slow(n, health.CPU, 150e6)
				s.Sleep(70e6)
			}
		}},
		{"an overloaded machine", usual, func(s *scene) {
			s.Every(2e9, func() bool {
				common := s.Between(0, 1e9)
				for _, n := range s.Nodes {
					s.pause(n, time.Duration(common+s.Between(0, 200e6)))
				}
				return true
			})
		}},
		{"80 ms of delay and 1% loss", usual, lossyLinks},
		{"different timeouts", []time.Duration{core.FailureTimeoutMin, core.FailureTimeoutMin, time.Second}, func(s *scene) {
			s.Every(4e9, func() bool {
				s.pause(s.Nodes[2], 600*time.Millisecond)
				return true
			})
		}},
		{"a node without a detector", []time.Duration{core.FailureTimeoutMin, core.FailureTimeoutMax, core.FailureTimeoutMin},
			func(*scene) {}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withScene(t, c.timeouts, func(s *scene) {
				controller := s.Controller()
				c.disturb(s)
				s.Sleep(lasts)
				if now := s.Controller(); s.failovers > 0 || now != controller {
					t.Errorf("got %d failovers and the controller %d, want none and %d", s.failovers, now, controller)
				}
				t.Logf("%d false alarms, timeout %v", s.falseAlarms, timeoutOf(s.Nodes[0]))
			})
		})
	}
}

func TestFalseAlarmsRaiseTheTimeoutUntilTheClusterIsCalm(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		n, observer := s.Nodes[0], s.Nodes[1]
		for _, pause := range []time.Duration{400 * time.Millisecond, time.Second} {
			before := s.falseAlarms
			for range 5 {
				s.pause(n, pause)
				s.Sleep(5e9)
			}
			if got := s.falseAlarms - before; got != 2 {
				t.Errorf("five pauses of %v caused %d false alarms, want one on each other node", pause, got)
			}
		}
		if s.Sleep(90e9); timeoutOf(observer) != core.FailureTimeoutMax {
			t.Errorf("the timeout is %v after repeated false alarms, want 1.5s", timeoutOf(observer))
		}
		if testing.Short() {
			return
		}
		if s.Sleep(int64(9 * time.Minute)); timeoutOf(observer) > 310*time.Millisecond {
			t.Errorf("the timeout is still %v after ten calm minutes", timeoutOf(observer))
		}
	})
}

// No majority is left to replace the leaders. Without a controller, a leader that resigned would never return.
func TestLeadersOutlastAPauseWhileOtherNodesAreDown(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprintf("2 of %d nodes", nodes), func(t *testing.T) {
			withScene(t, all(nodes, core.FailureTimeoutDefault), func(s *scene) {
				flow := s.startTraffic()[0] // its partition has replicas on the first two nodes
				for _, n := range s.Nodes[2:] {
					n.KeptDown = true
					n.Kill()
				}
				s.Sleep(4e9)
				if delay := time.Duration(flow.gap()); delay > 400*time.Millisecond {
					t.Fatalf("messages were delayed by %v even before the pause", delay)
				}
				s.failovers = 0
				s.pause(s.Nodes[1], 400*time.Millisecond)
				s.Sleep(5e9)
				if delay := time.Duration(flow.gap()); s.failovers > 0 || delay > 600*time.Millisecond {
					t.Errorf("a pause of 400ms caused %d failovers and delayed messages by %v", s.failovers, delay)
				}
			})
		})
	}
}
