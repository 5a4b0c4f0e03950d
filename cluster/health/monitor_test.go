package health

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const ms = time.Millisecond

// testCluster connects monitors whose clocks and periods differ.
type testCluster struct {
	t        *testing.T
	now      int64
	monitors []*Monitor
	// sample edits a healthy node's sample, and distance returns a round-trip time. Both may be nil.
	sample   func(node core.NodeID, s *Sample)
	distance func(a, b core.NodeID) time.Duration
}

func newTestCluster(t *testing.T, nodes int) *testCluster {
	c := &testCluster{t: t}
	for i := range nodes {
		c.monitors = append(c.monitors, NewMonitor(core.NodeID(i+1)))
	}
	c.run(10 * time.Second)
	return c
}

func (c *testCluster) clock(m *Monitor) int64 { return c.now + int64(m.self)*int64(100_700*ms) }

func (c *testCluster) deliver(from, to *Monitor, body []byte) {
	at := c.clock(to)
	if c.distance != nil && from != to {
		at += int64(c.distance(from.self, to.self) / 2)
	}
	if err := to.Receive(from.self, 0, body, at); err != nil || !IsReport(body) {
		c.t.Fatalf("the message %x was not accepted: %v", body, err)
	}
}

func (c *testCluster) run(d time.Duration) {
	for end := c.now + int64(d); c.now < end; c.now += int64(100 * ms) {
		for _, m := range c.monitors {
			now := c.clock(m)
			if now%int64(Period) == 0 {
				s := Sample{Links: map[core.NodeID]Measurement{}}
				if s.Delays[CPU].Delay, s.Delays[Writes].Delay = 1, ms; c.sample != nil {
					c.sample(m.self, &s)
				}
				c.deliver(m, m, s.Encode())
			}
			due := m.Tick(now, len(c.monitors))
			for _, other := range c.monitors {
				if due && other != m {
					c.deliver(m, other, m.Report(other.self, now))
				}
			}
		}
	}
}

func (c *testCluster) expectDemoted(want ...core.NodeID) {
	c.t.Helper()
	for _, m := range c.monitors {
		if got := slices.Sorted(slices.Values(m.Demoted())); !slices.Equal(got, want) {
			c.t.Fatalf("after %v, node %d demotes %v, want %v", time.Duration(c.now), m.self, got, want)
		}
	}
}

func on(cause Cause, m Measurement, nodes ...core.NodeID) func(core.NodeID, *Sample) {
	return func(node core.NodeID, s *Sample) {
		if slices.Contains(nodes, node) {
			s.Delays[cause] = m
		}
	}
}

// congested backs up the links from node 1 at 1 MB/s. The other links carry the given load.
func congested(others uint64) func(core.NodeID, *Sample) {
	return func(node core.NodeID, s *Sample) {
		for to := core.NodeID(1); to <= 3; to++ {
			if s.Links[to] = (Measurement{1, others}); node == 1 {
				s.Links[to] = Measurement{time.Second, 1e6}
			}
		}
	}
}

// regions puts each node in the region of its letter. Regions are 60 ms apart.
func regions(names string) func(a, b core.NodeID) time.Duration {
	return func(a, b core.NodeID) time.Duration {
		if names[a-1] == names[b-1] {
			return ms
		}
		return 60 * ms
	}
}

func TestNodesAreJudgedAgainstTheirPeers(t *testing.T) {
	slow := Measurement{Delay: 200 * ms}
	for _, test := range []struct {
		name     string
		nodes    int
		sample   func(core.NodeID, *Sample)
		distance func(a, b core.NodeID) time.Duration
		cause    Cause // of node 1
		demoted  []core.NodeID
	}{
		{"pauses also delay the network", 3, on(CPU, slow, 1), regions("abb"), CPU, []core.NodeID{1}},
		{"slow writes", 3, on(Writes, slow, 1), nil, Writes, []core.NodeID{1}},
		{"slow probes", 3, on(Reads, slow, 1), nil, Reads, []core.NodeID{1}},
		{"very slow fetches", 3, on(Fetches, Measurement{Delay: 2000 * ms}, 1), nil, Reads, []core.NodeID{1}},
		{"one distant node", 3, nil, regions("abb"), Network, []core.NodeID{1}},
		{"a narrow link", 3, congested(2e6), nil, Bandwidth, []core.NodeID{1}},
		{"two of five", 5, on(CPU, slow, 1, 4), nil, CPU, []core.NodeID{1, 4}},
		{"two of three", 3, on(CPU, slow, 1, 2), nil, None, nil},
		{"one of two", 2, on(CPU, slow, 1), nil, None, nil},
		{"slower but fast enough", 3, on(Writes, Measurement{Delay: 30 * ms}, 1), nil, None, nil},
		{"fetches that wait for the scheduler", 3, on(Fetches, Measurement{Delay: 900 * ms}, 1), nil, None, nil},
		{"pauses of all nodes that hit one node's writes", 3, func(node core.NodeID, s *Sample) {
			on(CPU, Measurement{Delay: 150 * ms}, 1, 2, 3)(node, s)
			on(Writes, slow, 1)(node, s)
		}, nil, None, nil},
		{"a busy disk", 3, on(Writes, Measurement{200 * ms, 200e6}, 1), nil, None, nil},
		{"a busy thread", 3, on(CPU, Measurement{30 * ms, 50_000}, 1), nil, None, nil},
		{"a busy link", 3, congested(6e5), nil, None, nil},
		{"three regions", 3, nil, regions("abc"), None, nil},
		{"no region has a majority", 5, nil, regions("abbcc"), None, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t, test.nodes)
			c.sample, c.distance = test.sample, test.distance
			for _, wait := range []time.Duration{22 * time.Second, time.Minute} {
				c.run(wait)
				c.expectDemoted(test.demoted...)
				if got := c.monitors[0].Verdict(); got.Cause != test.cause {
					t.Fatalf("the verdict is %+v, want the cause %v", got, test.cause)
				}
			}
		})
	}
}

func TestDistanceCanBeIntentional(t *testing.T) {
	c := newTestCluster(t, 3)
	c.distance, c.monitors[0].IgnoreDistance = regions("abb"), true
	c.run(time.Minute)
	c.expectDemoted()
}

func TestShortStallsDemoteNobody(t *testing.T) {
	c := newTestCluster(t, 3)
	for range 10 {
		c.sample = on(CPU, Measurement{Delay: time.Second}, 1)
		c.run(4 * Period)
		c.sample = nil
		c.run(3 * Period)
		c.expectDemoted()
	}
}

func TestOnlyAMinorityIsDemoted(t *testing.T) {
	c, slow := newTestCluster(t, 3), Measurement{Delay: time.Second}
	c.sample = on(Writes, slow, 2)
	c.run(30 * time.Second)
	c.sample = func(node core.NodeID, s *Sample) {
		on(Writes, slow, 2)(node, s)
		on(Reads, slow, 1)(node, s)
	}
	c.run(30 * time.Second)
	c.expectDemoted(2)
	if c.monitors[0].Verdict().Cause != Reads || !c.monitors[2].NeedsReadProbes() {
		t.Error("node 1 must report its slow reads, and node 3 must probe its own")
	}
}

func TestEachRelapseDoublesTheRecoveryTime(t *testing.T) {
	c := newTestCluster(t, 3)
	for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 960, 960} {
		c.sample = on(CPU, Measurement{Delay: time.Second}, 1)
		c.run(30 * time.Second)
		c.sample = nil
		c.run(seconds*time.Second - 2*Period)
		c.expectDemoted(1)
		c.run(4 * Period)
		c.expectDemoted()
	}
}

func FuzzReceive(f *testing.F) {
	s := Sample{Delays: [causes]Measurement{CPU: {ms, 7}}, Links: map[core.NodeID]Measurement{1: {ms, 9}}}
	f.Add(s.Encode())
	f.Add(NewMonitor(2).Report(1, 5)[:7])
	f.Fuzz(func(t *testing.T, body []byte) {
		m := NewMonitor(1)
		for node := core.NodeID(1); node <= 3 && IsReport(body); node++ {
			_ = m.Receive(node, 0, body, 1e9)
		}
		if m.Tick(2e9, 3); len(m.Demoted()) > 1 {
			t.Errorf("%v of three nodes are demoted", m.Demoted())
		}
	})
}
