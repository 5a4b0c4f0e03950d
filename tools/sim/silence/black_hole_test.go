package silence

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const blackHoleLasts = 30e9

func (s *scene) swallow(a, b *world.Node, hole world.BlackHole, ways string) {
	if ways != "inbound" {
		s.Swallow(a, b, hole, blackHoleLasts)
	}
	if ways != "outbound" {
		s.Swallow(b, a, hole, blackHoleLasts)
	}
}

// startLargeTraffic sends messages that don't fit in a packet.
func (s *scene) startLargeTraffic() []*traffic {
	s.messageBytes = 4000
	return s.startTraffic()
}

func (s *scene) checkGaps(t *testing.T, flows []*traffic, limit time.Duration) {
	t.Helper()
	if s.Counts[world.CountSwallowed] == 0 {
		t.Error("no packet was dropped")
	}
	longest := time.Duration(0)
	for _, flow := range flows {
		longest = max(longest, time.Duration(flow.gap()))
	}
	t.Logf("delayed by %v, with %d failovers", longest.Round(time.Millisecond), s.failovers)
	if longest > limit {
		t.Errorf("messages were delayed by %v, want at most %v", longest, limit)
	}
}

func TestNodeWhoseReplicationHangsLosesItsLeaderships(t *testing.T) {
	holes := []struct {
		name string
		world.BlackHole
	}{{"large packets", world.BlackHole{BytesMax: 1200}}, {"all replication", world.BlackHole{SparesControl: true}}}
	// With five nodes, some of the node's links are idle, and hang only once they are probed.
	limits := map[int]time.Duration{3: 6 * time.Second, 5: 8 * time.Second}
	sizes := []int{3, 5}
	if testing.Short() {
		sizes = sizes[:1]
	}
	for _, nodes := range sizes {
		for _, hole := range holes {
			for _, ways := range []string{"both ways", "outbound", "inbound"} {
				for step, role := range []string{"controller", "other node"} {
					t.Run(fmt.Sprintf("%d nodes/%s/%s/%s", nodes, hole.name, ways, role), func(t *testing.T) {
						withScene(t, all(nodes, core.FailureTimeoutDefault), func(s *scene) {
							n := s.Nodes[(int(s.Controller())-1+step)%nodes]
							s.checkBlackHole(t, n, hole.BlackHole, ways, limits[nodes])
						})
					})
				}
			}
		}
	}
}

func (s *scene) checkBlackHole(t *testing.T, n *world.Node, hole world.BlackHole, ways string, limit time.Duration) {
	flows := s.startLargeTraffic()
	for _, other := range s.Nodes {
		s.swallow(n, other, hole, ways)
	}
	s.Sleep(12e9)
	failovers := s.failovers
	for range 17 {
		s.Sleep(1e9)
		for _, other := range s.Nodes {
			if count, first := cutLinksOf(other); !t.Failed() &&
				(other == n && count != len(s.Nodes)-1 || other != n && (count != 1 || first != n.ID)) {
				t.Errorf("%v reports %d cut links, the first to node %d; want those of %v", other, count, first, n)
			}
		}
	}
	if s.failovers > failovers || s.Controller() == n.ID {
		t.Errorf("got %d late failovers and the controller %d, want none and another than %v", s.failovers-failovers, s.Controller(), n)
	}
	s.Sleep(6e9)
	s.checkReports(t, nil, nil, 0)
	s.checkGaps(t, flows, limit)
	s.Await(world.HealTime, s.Settled)
}

func TestBlackHoleOnOneLinkIsReportedAndMovesNoLeader(t *testing.T) {
	for step := range 3 {
		withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
			flows, a, b := s.startLargeTraffic(), s.Nodes[step], s.Nodes[(step+1)%3]
			s.swallow(a, b, world.BlackHole{BytesMax: 1200}, "both ways")
			s.Sleep(20e9)
			s.checkReports(t, a, b, s.Controller())
			if s.checkGaps(t, flows, 600*time.Millisecond); s.failovers > 0 {
				t.Errorf("got %d failovers, want none", s.failovers)
			}
		})
	}
}

// Without a detector, nothing would withdraw the verdict that a new control connection publishes.
func TestHighestTimeoutKeepsLeadersAfterABlackHole(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutMax), func(s *scene) {
		n := s.Nodes[0]
		for _, other := range s.Nodes {
			s.swallow(n, other, world.BlackHole{SparesControl: true}, "both ways")
		}
		s.Sleep(10e9)
		if count, _ := cutLinksOf(n); count != 2 {
			t.Errorf("%v reports %d cut links, want 2", n, count)
		}
		for _, socket := range n.Sockets {
			socket.Reset()
		}
		s.Sleep(blackHoleLasts)
		s.failovers = 0
		if s.Sleep(20e9); s.failovers > 0 {
			t.Errorf("got %d failovers after the network was repaired, want none", s.failovers)
		}
	})
}

// No node would be a better controller, and operators need one while they look for the cause.
func TestBlackHoleOnEveryLinkKeepsTheController(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		flows := s.startTraffic()
		for i, a := range s.Nodes {
			for _, b := range s.Nodes[:i] {
				s.swallow(a, b, world.BlackHole{SparesControl: true}, "both ways")
			}
		}
		s.Sleep(8e9)
		controller := s.Controller()
		for range 200 {
			if s.Sleep(100e6); s.Controller() != controller {
				t.Fatalf("the controller changed from node %d to node %d", controller, s.Controller())
			}
		}
		s.Sleep(8e9)
		s.checkGaps(t, flows, blackHoleLasts+4*time.Second)
	})
}

func TestForgottenConnectionsAreReplacedWithoutFailover(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		flows := s.startLargeTraffic()
		s.Nodes[0].ForgetFlows()
		s.Sleep(20e9)
		if s.checkGaps(t, flows, 4*time.Second); s.failovers > 0 {
			t.Errorf("got %d failovers, want none", s.failovers)
		}
	})
}

// Acks are later than a connection's timeout, but every connection makes progress.
func TestSaturatedLinksAreNoBlackHole(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		var flows []*traffic
		for range 8 { // one client's window is too small for a long backlog
			flows = s.startLargeTraffic()
		}
		for _, n := range s.Nodes {
			n.Link.Bandwidth = 500_000
		}
		for range 15 {
			s.Sleep(1e9)
			s.checkReports(t, nil, nil, 0)
		}
		if hold := time.Duration(flows[0].longestHold); s.failovers > 0 || hold < 3*time.Second {
			t.Errorf("got %d failovers and acks after up to %v, want none and at least 3s", s.failovers, hold)
		}
	})
}
