package main

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// slowScene is a cluster of three nodes with producers and group coordinators on each.
type slowScene struct {
	*fault.Injector
	topic      *client.Topic
	controller *world.Node
}

func withSlowScene(t *testing.T, demote bool, test func(slowScene)) {
	c := client.NewCluster(world.New(1, 3))
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.Plan.Light, c.Plan.CacheBytes, c.Plan.FlushBytes = true, 32<<10, 4<<10
	c.OnStart = append(c.OnStart, func(n *world.Node, _ *loop.StepOptions) { n.Config.Cluster.DemoteSlowNodes = demote })
	c.Heal()
	c.StartNodes()
	s := slowScene{Injector: fault.NewInjector(c, nil), topic: c.NewReplicatedTopic()}
	s.topic.Resize(3)
	c.Paces, c.WriteAfter = []int64{200e6}, math.MaxInt64
	c.CreateAll(s.topic)
	c.Admin.Retry(&proto.FenceGroupRequest{Group: "other"}, // creates the groups topic
		func(m proto.Message, _ *proto.Error) bool { return m != nil })
	for _, h := range s.topic.Partitions {
		c.NewProducer(h)
	}
	c.Sleep(10e9)
	s.controller = c.Nodes[s.Controller()-1]
	if test(s); c.Failed != nil {
		t.Fatal(c.Failed)
	}
}

// readFromDisk starts consumers at the beginning of a node's partition, until its log has outgrown the
// cache and a read is delayed.
func (s slowScene) readFromDisk(n *world.Node, slowdown *fault.Slowdown) {
	s.Await(3*world.HealTime, func() string {
		for number, p := range s.NewestView().TopicByName(s.topic.Name).Partitions {
			if h := s.topic.Partitions[number]; p.Leader == n.ID {
				s.NewProducer(h)
				s.NewConsumer(h).Follow()
			}
		}
		if s.Until(s.Clock.Elapsed+10e9, func() bool { return slowdown.Hits() > 0 }) {
			return ""
		}
		return "no read reaches the disk"
	})
}

func (s slowScene) leads(n *world.Node) bool {
	return slices.ContainsFunc(s.NewestView().TopicByName(s.topic.Name).Partitions,
		func(p core.TopicPartition) bool { return p.Leader == n.ID })
}

// expectNoMoves lets enough time pass for a demotion.
func (s slowScene) expectNoMoves() {
	before := world.DescribeView(s.NewestView())
	s.Sleep(fault.DemotionTime + 10e9)
	if after := world.DescribeView(s.NewestView()); after != before || s.Controller() != s.controller.ID {
		s.Fail("the controller or the leaders changed from%s to%s", before, after)
	}
}

// expectListedAsSlow checks that the cluster's description marks one node as slow, and no other.
func (s slowScene) expectListedAsSlow(n *world.Node) {
	s.Once(func(*proto.DescribeClusterResponse) bool { return true }, func() {
		for _, listed := range s.Described.Nodes {
			if listed.Slow != (listed.NodeID == uint32(n.ID)) {
				s.Fail("want only %v listed as slow: %+v", n, s.Described.Nodes)
			}
		}
	})
	s.Await(world.HealTime, s.Changed)
}

func TestLeadershipCannotBeTransferredToASlowNode(t *testing.T) {
	withSlowScene(t, true, func(s slowScene) {
		n := s.controller
		n.Blame(world.Never)
		fault.Slow(n, health.CPU, 150e6)
		s.Await(fault.DemotionTime, func() string { return s.Demoted(n, health.CPU) })
		s.expectListedAsSlow(n)
		s.Admin.Retry(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: s.topic.Name, NodeID: uint32(n.ID)},
			func(_ proto.Message, e *proto.Error) bool {
				if e == nil || !strings.Contains(e.Text, "too slow to lead") {
					t.Errorf("got %v, want the transfer rejected because the node is slow", e)
				}
				return true
			})
		s.Await(world.HealTime, s.Changed)
	})
}

func TestSlowNodeLosesItsRolesUntilItRecovers(t *testing.T) {
	for _, c := range []struct {
		name  string
		cause health.Cause
		delay int64
	}{
		{"a CPU quota", health.CPU, 150e6},
		{"long pauses", health.CPU, 750e6},
		{"a distant node", health.Network, 100e6},
		{"round trips that outlast a transfer", health.Network, 1200e6},
		{"slow reads", health.Reads, 200e6},
		{"slow writes", health.Writes, 200e6},
	}[:runs(1, 6)] {
		t.Run(c.name, func(t *testing.T) {
			withSlowScene(t, true, func(s slowScene) {
				n := s.controller
				n.Blame(world.Never)
				slowdown := fault.Slow(n, c.cause, c.delay)
				if c.cause == health.Reads {
					s.readFromDisk(n, slowdown)
				}
				began := s.Clock.Elapsed
				s.Await(fault.DemotionTime, func() string { return s.Demoted(n, c.cause) })
				t.Logf("demoted after %.1f s", float64(s.Clock.Elapsed-began)/1e9)
				if s.Until(s.Clock.Elapsed+45e9, func() bool { return n.SlowCause == "" }) {
					t.Error("the node counts as healthy while it is still slow")
				}
				slowdown.End()
				s.StopClients()
				if s.Sleep(60e9); s.leads(n) {
					t.Error("the node leads again before it has stayed healthy")
				}
				if s.Sleep(45e9); !s.leads(n) {
					t.Errorf("the node did not get its leaders back: %s", s.Describe())
				}
			})
		})
	}
}

func TestClusterThatIsSlowEverywhereMovesNothing(t *testing.T) {
	for _, cause := range fault.SlowCauses[:runs(1, 4)] {
		t.Run(cause.String(), func(t *testing.T) {
			withSlowScene(t, true, func(s slowScene) {
				var last *fault.Slowdown
				for _, n := range s.Nodes {
					last = fault.Slow(n, cause, 200e6)
					s.Sleep(70e6)
				}
				if cause == health.Reads {
					s.readFromDisk(s.Nodes[2], last)
				}
				s.expectNoMoves()
			})
		})
	}
}

func TestSlowNodeIsOnlyReportedIfDemotionIsOff(t *testing.T) {
	withSlowScene(t, false, func(s slowScene) {
		s.controller.Blame(world.Never)
		fault.Slow(s.controller, health.CPU, 150e6)
		if s.expectNoMoves(); s.controller.SlowCause != "cpu" {
			t.Errorf("the node reports the cause %q, want cpu", s.controller.SlowCause)
		}
		s.expectListedAsSlow(s.controller)
	})
}

func TestFullDiskIsNeitherStalledNorFailing(t *testing.T) {
	withSlowScene(t, true, func(s slowScene) {
		n := s.controller
		s.Plan.FullDisk = true
		s.Inject(n, &mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: -1, Err: core.ErrDiskFull})
		total, free, _ := n.Files.Space()
		n.Files.SetCapacity(total - free)
		for range 40 {
			s.Sleep(1e9)
			for _, shard := range n.Step.Snapshots() {
				if shard.StalledShards > 0 || shard.Store.Failures > 0 {
					t.Fatalf("a shard reports %d stalls and %d failures", shard.StalledShards, shard.Store.Failures)
				}
			}
		}
		if s.leads(n) {
			t.Error("the node has not noticed that its disk is full")
		}
	})
}

func TestClustersWithSlowNodes(t *testing.T) { checkFaults(t, "slow", world.CountDemotions) }
