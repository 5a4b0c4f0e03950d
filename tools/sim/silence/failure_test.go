package silence

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// outage is how long a failure lasts. The node counts as down before it ends.
const outage = 4e9

// failure is a way in which a node fails without closing its connections.
type failure struct {
	name string
	// responds is set if clients can still reach the node. They then wait for its response.
	responds bool
	strike   func(*scene, *world.Node)
}

var failures = []failure{
	{"power cut", false, cutPower},
	{"frozen", false, func(s *scene, n *world.Node) { n.PausedUntil = s.Clock.Elapsed + outage }},
	{"cut off", true, func(s *scene, n *world.Node) {
		for _, other := range s.Nodes {
			s.Cut(n, other, outage)
			s.Cut(other, n, outage)
		}
	}},
	{"sends nothing", true, func(s *scene, n *world.Node) {
		for _, other := range s.Nodes {
			s.Cut(n, other, outage)
		}
	}},
	{"one link cut", true, func(s *scene, n *world.Node) {
		other := s.Nodes[int(n.ID)%len(s.Nodes)]
		s.Cut(n, other, outage)
		s.Cut(other, n, outage)
	}},
	{"hung disk", true, func(s *scene, n *world.Node) {
		n.Lag = 10e6 // so that its busy partitions hand over after the idle ones
		s.After(outage, func() { n.Lag = 0 })
		for _, kind := range []core.DiskOpKind{core.DiskWrite, core.DiskSync} {
			rule := &mem.Fault{Kind: kind, Count: -1, Action: mem.FaultDelay, Delay: outage}
			s.Inject(n, rule)
			s.After(outage/2, func() { rule.Skip = 1 << 30 })
		}
	}},
}

func cutPower(s *scene, n *world.Node) {
	n.Boots++
	n.Dark, n.DownUntil = true, s.Clock.Elapsed+outage
	n.PowerCut()
}

// longestDelay strikes a node, and returns the longest delay until after the node has returned.
func (s *scene) longestDelay(flows []*traffic, f failure, n *world.Node) time.Duration {
	f.strike(s, n)
	s.Sleep(2 * outage)
	s.Await(world.HealTime, s.Settled)
	longest := int64(0)
	for _, flow := range flows {
		if longest = max(longest, flow.gap()); f.responds {
			longest = max(longest, flow.longestHold)
		}
		flow.longestGap, flow.longestHold = 0, 0
	}
	return time.Duration(longest)
}

// Each failure strikes the controller first, and then every node in turn.
func TestFailuresDelayMessagesLittleMoreThanTheTimeout(t *testing.T) {
	type cluster struct {
		nodes   int
		timeout time.Duration
		limit   time.Duration
	}
	clusters := []cluster{
		{3, core.FailureTimeoutDefault, 420 * time.Millisecond},
		{3, core.FailureTimeoutMin, 190 * time.Millisecond},
		{5, core.FailureTimeoutDefault, 420 * time.Millisecond},
	}
	if testing.Short() {
		clusters = clusters[:1]
	}
	for _, c := range clusters {
		for _, f := range failures {
			t.Run(fmt.Sprintf("%d nodes/%v/%s", c.nodes, c.timeout, f.name), func(t *testing.T) {
				withScene(t, all(c.nodes, c.timeout), func(s *scene) {
					flows := s.startTraffic()
					first := int(s.Controller()) - 1
					for i := range c.nodes {
						n, controller := s.Nodes[(first+i)%c.nodes], s.Controller()
						delay := s.longestDelay(flows, f, n)
						t.Logf("%v, with node %d as the controller: %v", n, controller, delay.Round(time.Millisecond))
						if delay > c.limit {
							t.Errorf("%v delayed messages by %v, want at most %v", n, delay, c.limit)
						}
					}
					if s.falseAlarms > 0 {
						t.Errorf("long outages counted as %d false alarms", s.falseAlarms)
					}
				})
			})
		}
	}
}

func TestHighestTimeoutReplacesOnlyNodesThatAreDown(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutMax), func(s *scene) {
		flows := s.startTraffic()
		n := s.Nodes[int(s.Controller())%3]
		if delay := s.longestDelay(flows, failures[0], n); delay < 1200*time.Millisecond || delay > 1800*time.Millisecond {
			t.Errorf("a power cut delayed messages by %v, want about 1.5s", delay)
		}
	})
}
