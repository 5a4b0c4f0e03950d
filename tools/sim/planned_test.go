package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// plannedDelayMax bounds the time from a send to its consumers during a planned operation. Each disk
// operation and each network hop takes up to 0.5 ms.
const plannedDelayMax = 25 * time.Millisecond

// plannedScene is a healthy cluster of four nodes, with a topic that has three replicas.
type plannedScene struct {
	repairScene
	flows    []*flow
	groups   []*timedGroup
	sending  bool
	backoffs []string // the errors that made a client back off
}

// withPlannedScene runs a test, and then checks that no client has noticed its operations.
func withPlannedScene(t *testing.T, test func(*plannedScene)) {
	runPlannedScene(t, 1, test)
	if !testing.Short() {
		runPlannedScene(t, 2, test) // without inline turns
	}
}

func runPlannedScene(t *testing.T, seed uint64, test func(*plannedScene)) {
	runPlannedSceneOn(t, world.New(seed, 4), func(*plannedScene) {}, test)
}

// runPlannedSceneOn is like runPlannedScene, for a world of any size. addClients is called before the first send.
func runPlannedSceneOn(t *testing.T, w *world.World, addClients, test func(*plannedScene)) {
	c, seed := client.NewCluster(w), w.Seed
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.Heal()
	c.OnStart = append(c.OnStart, func(n *world.Node, o *loop.StepOptions) { // Kafka's hints need addresses
		if o.Cluster != nil {
			o.Cluster.Listeners = append(o.Cluster.Listeners,
				core.Listener{Name: core.ListenerKafka, Address: fmt.Sprintf("node%d:9092", n.ID)})
		}
		o.NoPoison = true // for speed
		n.Skew = 0        // scheduled messages follow their leader's clock
	})
	p := &c.Plan
	p.Kafka, p.DiskLatencyMax, c.Network.DelayMax = true, 500e3, 500e3
	p.Light = false // its timers are late
	p.RequestSlots, p.ResponseSlots, p.MessageSlots, p.HoldBytes, p.WindowBudget = 256, 256, 256, 16<<20, 32<<20
	c.StartNodes()

	s := &plannedScene{repairScene: repairScene{deposedScene: deposedScene{Cluster: c, t: t, topic: c.NewTopic()}}}
	s.topic.Factor = min(3, len(s.Nodes))
	s.topic.Resize(4)
	s.CreateAll(s.topic)
	owners := s.join("g")
	s.Sleep(3e9) // the metadata gets its voters
	for number, owner := range owners {
		s.startFlow(uint32(number), owner)
	}
	s.flows[0].startLimitedGroups()
	s.flows[0].startRetryingGroups()
	s.flows[0].startShareConsumer()
	s.startScheduledFlow()
	s.startTransactionalFlow()
	addClients(s)
	s.Sleep(100e6)
	s.sending = true
	s.Sleep(100e6)
	test(s)
	s.Sleep(200e6)
	s.sending = false
	s.Sleep(2e9) // a new leader would redeliver jobs by now
	s.check(seed)
}

// join adds the member "m" to a queue group, and returns its owner epochs by partition.
func (s *plannedScene) join(group string) (owners []int64) {
	member := &client.GroupMember{Client: s.NewClient("member"), Topic: s.topic, Version: -1,
		Assigned: func(epochs []int64) { owners = epochs },
		Join: proto.JoinGroupRequest{Group: group, Kind: proto.GroupKindQueue, MemberID: "m", Topics: []string{s.topic.Name},
			SessionTimeoutMs: client.SessionSteadyMs, RebalanceTimeoutMs: client.SessionSteadyMs}}
	s.Every(60e6, func() bool { member.Beat(); return true })
	s.wait("an assignment", func() bool { return owners != nil })
	return owners
}

func (s *plannedScene) coordinatorOf(group string) uint32 {
	return proto.PartitionForKey([]byte(group), uint32(len(s.NewestView().TopicByName(core.GroupsTopic).Partitions)))
}

func (s *plannedScene) check(seed uint64) {
	if s.Failed != nil {
		s.t.Fatalf("seed %d: %v", seed, s.Failed)
	}
	for _, g := range s.groups {
		g.check()
	}
	var longest time.Duration
	var slowest string
	for _, f := range s.flows {
		for consumer, arrivedAt := range f.arrivedAt {
			if len(f.sentAt) == 0 || len(arrivedAt) != len(f.sentAt) || f.unacked > 0 {
				s.t.Fatalf("seed %d: the %s of partition %d got %d of %d messages, and %d requests are in flight",
					seed, consumer, f.number, len(arrivedAt), len(f.sentAt), f.unacked)
			}
			for offset, at := range arrivedAt {
				if delay := time.Duration(at - f.sentAt[offset]); delay > longest {
					longest, slowest = delay, fmt.Sprintf("the %s of %s/%d", consumer, f.topic.Name, f.number)
				}
			}
		}
	}
	s.t.Logf("seed %d: the longest delay was %v, for %s", seed, longest, slowest)
	if longest > plannedDelayMax || len(s.backoffs) > 0 {
		s.t.Errorf("seed %d: want at most %v, and no backoff; clients backed off after %q", seed, plannedDelayMax,
			slices.Compact(s.backoffs))
	}
}

// alter sends a request about partition 0 or about a node.
func (s *plannedScene) alter(request proto.AlterClusterRequest) {
	s.t.Helper()
	s.call(s.replicas()[0], &request)
}

func (s *plannedScene) transfer(to *world.Node) {
	s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: s.topic.Name, NodeID: uint32(to.ID)})
	s.wait("the new leader", func() bool { return s.replicas()[0] == to })
	s.Sleep(50e6)
}

// restart simulates SIGTERM, and starts the node again.
func (s *plannedScene) restart(n *world.Node) {
	n.KeptDown = true
	n.HandOver()
	s.wait("the node to stop", func() bool { return n.State == world.NodeDown })
	s.start(n)
	s.Sleep(600e6)
}

func (s *plannedScene) controllerSeenBy(n *world.Node) core.NodeID {
	return core.NodeID(s.call(n, &proto.DescribeClusterRequest{}).(*proto.DescribeClusterResponse).Controller)
}

func TestPlannedRollingRestart(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		for _, n := range s.Nodes {
			s.restart(n)
		}
	})
}

func TestPlannedStopMovesTheControllerFirst(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		old := s.Nodes[s.controllerSeenBy(s.Nodes[0])-1]
		old.HandOver()
		s.Sleep(300e6)
		if now := s.controllerSeenBy(s.replicas()[0]); now == old.ID || now == 0 || old.State != world.NodeUp {
			t.Errorf("the controller is %d, and %v is in state %v; want another controller while it is up", now, old, old.State)
		}
	})
}

func TestPlannedReturnOfLeaders(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		n := s.replicas()[0]
		s.restart(n)
		s.sending = false
		s.Sleep(57e9)
		s.sending = true
		s.wait("leaders to return", func() bool {
			return slices.ContainsFunc(s.NewestView().TopicByName(s.topic.Name).Partitions,
				func(p core.TopicPartition) bool { return p.Leader == n.ID })
		})
	})
}

func TestPlannedTransfers(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		for i := range 20 {
			s.transfer(s.replicas()[1+i%2])
		}
	})
}

func TestPlannedTransfersOfCoordinatorsAndInternalPartitions(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		move := func(topic string, number uint32) {
			partition := func() core.TopicPartition { return s.NewestView().TopicByName(topic).Partitions[number] }
			for range 3 {
				p := partition()
				to := p.Voters[(slices.Index(p.Voters, p.Leader)+1)%len(p.Voters)]
				s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: topic, Partition: number,
					NodeID: uint32(to)})
				s.wait("the new leader", func() bool { return partition().Leader == to })
				s.Sleep(70e6)
			}
		}
		for _, group := range []string{"rate", "in-flight", "share"} {
			move(core.GroupsTopic, s.coordinatorOf(group))
		}
		move(core.TransactionsTopic, s.transactionCoordinator())
		for _, topic := range s.Topics[1:] {
			move(topic.Name, 0)
		}
	})
}

func TestPlannedStopOfANodeThatIsAboutToLead(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		n := s.replicas()[1]
		s.restart(n) // it now leads nothing
		for delay := int64(0); delay <= 6e6; delay += 1e6 {
			leader := s.replicas()[0]
			s.wait("a connection", func() bool { return s.Admin.ConnTo(leader) != nil })
			n.KeptDown = true
			n.HandOver()
			s.Sleep(delay)
			s.Admin.ConnTo(leader).Request(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader,
				Topic: s.topic.Name, NodeID: uint32(n.ID)}, func(proto.Message, *proto.Error) {})
			s.wait("the node to stop", func() bool { return n.State == world.NodeDown })
			s.start(n)
			s.Sleep(600e6)
		}
	})
}

// The old leader or the new one applies the metadata later than the other nodes do.
func TestPlannedTransfersWithASlowerDisk(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		slow, other := s.replicas()[0], s.replicas()[1]
		slow.Files.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "*.jnl", Action: mem.FaultDelay, Delay: 1e6, Count: -1})
		for range 10 {
			s.transfer(other)
			s.transfer(slow)
		}
	})
}

func TestPlannedTransferWaitsForALaggingFollowerWithoutAPause(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		nodes := s.replicas()
		s.restart(nodes[1]) // it now leads nothing
		nodes[1].PausedUntil = s.Clock.Elapsed + 300e6
		s.Sleep(50e6)
		s.transfer(nodes[1])
	})
}

func TestPlannedReplicaMoves(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		for _, index := range []int{1, 0} { // a follower, and then the leader
			leaving := s.replicas()[index]
			move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name}
			for _, n := range s.Nodes {
				if n != leaving {
					move.Replicas = append(move.Replicas, uint32(n.ID))
				}
			}
			s.alter(move)
			s.wait("the move", func() bool { return !slices.Contains(s.replicas(), leaving) })
			s.Sleep(200e6)
		}
	})
}

func TestPlannedDrain(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		n := s.replicas()[0]
		s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionDrain, NodeID: uint32(n.ID)})
		s.wait("the drain", func() bool {
			return !slices.ContainsFunc(s.NewestView().TopicByName(s.topic.Name).Partitions,
				func(p core.TopicPartition) bool { return slices.Contains(p.Voters, n.ID) })
		})
	})
}

func TestPlannedMaintenance(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		n := s.replicas()[0]
		s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionStartMaintenance, NodeID: uint32(n.ID)})
		s.wait("the leader to move", func() bool { return s.replicas()[0] != n })
		s.restart(n)
		s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionEndMaintenance, NodeID: uint32(n.ID)})
	})
}

func TestPlannedTransferToANodeThatDies(t *testing.T) {
	withPlannedScene(t, func(s *plannedScene) {
		nodes := s.replicas()
		s.restart(nodes[1]) // it now leads nothing
		nodes[1].PausedUntil, nodes[1].KeptDown = s.Clock.Elapsed+300e6, true
		s.Sleep(50e6)
		s.After(100e6, nodes[1].Kill)
		s.alter(proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: s.topic.Name,
			NodeID: uint32(nodes[1].ID)})
		if s.Sleep(1e9); s.replicas()[0] != nodes[0] {
			t.Errorf("the leader is %v, want %v", s.replicas()[0], nodes[0])
		}
	})
}
