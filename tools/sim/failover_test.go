package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// withHealthyCluster runs a test in a cluster without random faults or workloads.
func withHealthyCluster(t *testing.T, nodes int, test func(*client.Cluster)) {
	c := client.NewCluster(world.New(1, nodes))
	c.Plan.Kafka = true
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.StartNodes()
	c.Heal()
	test(c)
	if c.Failed != nil {
		t.Fatal(c.Failed)
	}
}

// deposedScene is a cluster in which a group coordinator has been replaced and does not know it.
// It can still reach one other node, which has the only replica of a topic's partition.
type deposedScene struct {
	*client.Cluster
	t *testing.T

	group     string // does not exist yet
	topic     *client.Topic
	partition uint32

	controller, deposed, successor, dataLeader *world.Node
}

// withDeposedCoordinator runs a test in a deposedScene. If staleDataLeader is set, the partition's
// leader does not learn of the new coordinator either.
func withDeposedCoordinator(t *testing.T, staleDataLeader bool, test func(*deposedScene)) {
	withHealthyCluster(t, 5, func(c *client.Cluster) {
		s := &deposedScene{Cluster: c, t: t}
		s.createTopics()
		s.depose(s.chooseNodes(), staleDataLeader)
		test(s)
	})
}

func (s *deposedScene) createTopics() {
	s.topic = &client.Topic{Name: "orders", Factor: 1, Partitions: make([]*client.History, len(s.Nodes))}
	s.Create(s.topic, func() {})
	s.Admin.Retry(&proto.FenceGroupRequest{Group: "other"}, // creates the groups topic
		func(m proto.Message, _ *proto.Error) bool { return m != nil })
	s.Await(world.HealTime, s.Changed)
	s.Sleep(5e9) // all nodes become voters of the metadata
	described := s.call(s.Nodes[0], &proto.DescribeClusterRequest{})
	s.controller = s.Nodes[described.(*proto.DescribeClusterResponse).Controller-1]
}

// chooseNodes picks a group and a partition, so that the other three nodes can replace the
// coordinator on their own. It returns the group's partition of the groups topic.
func (s *deposedScene) chooseNodes() uint32 {
	view := s.controller.View
	coordinators := view.TopicByName(core.GroupsTopic).Partitions
	for i := range 100 {
		s.group = fmt.Sprint("group-", i)
		number := proto.PartitionForKey([]byte(s.group), uint32(len(coordinators)))
		coordinator := coordinators[number]
		for k, p := range view.TopicByName(s.topic.Name).Partitions {
			if coordinator.Leader != s.controller.ID && p.Leader != s.controller.ID &&
				!slices.Contains(coordinator.Voters, p.Leader) {
				s.deposed, s.dataLeader = s.Nodes[coordinator.Leader-1], s.Nodes[p.Leader-1]
				s.partition = uint32(k)
				return number
			}
		}
	}
	s.t.Fatalf("no group has a suitable coordinator: %s", s.Describe())
	return 0
}

// depose makes the coordinator look dead to the other three nodes, and waits for its successor.
func (s *deposedScene) depose(number uint32, staleDataLeader bool) {
	const lasts = 1e9 // too short for a connection to time out
	s.deposed.RejectsUntil = s.Clock.Elapsed + lasts
	for _, socket := range s.deposed.Sockets {
		if other := socket.Other.Node; other != s.dataLeader {
			s.Cut(s.deposed, other, lasts)
			s.Cut(other, s.deposed, lasts)
			socket.Other.Reset()
		}
	}
	if staleDataLeader {
		s.Cut(s.controller, s.dataLeader, lasts)
	}
	s.wait("a new coordinator", func() bool {
		leader := s.controller.View.TopicByName(core.GroupsTopic).Partitions[number].Leader
		s.successor = s.Nodes[leader-1]
		return s.successor != s.deposed
	})
	s.Sleep(50e6) // it starts serving
}

func (s *deposedScene) wait(what string, ok func() bool) {
	s.t.Helper()
	if !s.Until(s.Clock.Elapsed+10e9, ok) {
		s.t.Fatalf("timed out waiting for %s (%v): %s", what, s.Failed, s.Describe())
	}
}

// call sends a request that must succeed, and returns the response.
func (s *deposedScene) call(n *world.Node, m proto.Message) (response proto.Message) {
	s.t.Helper()
	s.wait("a connection", func() bool { return s.Admin.ConnTo(n) != nil })
	done, err := false, (*proto.Error)(nil)
	s.Admin.ConnTo(n).Request(m, func(m proto.Message, e *proto.Error) { done, response, err = true, m, e })
	if s.wait("a response", func() bool { return done }); response == nil {
		s.t.Fatalf("%T to %v failed: %v", m, n, err)
	}
	return response
}

// callKafka is like call, for Kafka's protocol.
func (s *deposedScene) callKafka(n *world.Node, m kmsg.Request) (response kmsg.Response) {
	s.t.Helper()
	conns := client.KafkaConns{}
	s.wait("a connection", func() bool { return conns.To(s.Admin.ConnTo(n)) != nil })
	conns[n].Request(m, client.RequestTime, func(m kmsg.Response) { response = m })
	s.wait("a response", func() bool { return response != nil })
	return response
}

// A consumer that is told that its group has no offset resets its position.
func TestDeposedCoordinatorDoesNotDenyOffsets(t *testing.T) {
	withDeposedCoordinator(t, false, func(s *deposedScene) {
		committed := s.callKafka(s.successor, &kmsg.OffsetCommitRequest{Version: 8, Group: s.group,
			Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: s.topic.Name,
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(s.partition),
					Offset: 7}}}}}).(*kmsg.OffsetCommitResponse)
		if code := committed.Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the commit failed with error %d", code)
		}
		fetched := s.callKafka(s.deposed, &kmsg.OffsetFetchRequest{Version: 7, Group: s.group,
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: s.topic.Name,
				Partitions: []int32{int32(s.partition)}}}}).(*kmsg.OffsetFetchResponse)
		if fetched.ErrorCode != client.KafkaNotCoordinator {
			t.Errorf("the deposed coordinator responded with %+v, want NOT_COORDINATOR", fetched)
		}
	})
}

// After a seek or a takeover, a partition asks the coordinator whether the group exists, and deletes
// the group's offset if not.
func TestDeposedCoordinatorDoesNotDeleteOffsets(t *testing.T) {
	withDeposedCoordinator(t, true, func(s *deposedScene) {
		fence := s.call(s.successor, &proto.FenceGroupRequest{Group: s.group})
		seek := s.call(s.dataLeader, &proto.CommitOffsetRequest{Group: s.group, Seek: true,
			Items: []proto.CommitOffsetItem{{TopicID: s.topic.ID, Partition: s.partition,
				OwnerEpoch: fence.(*proto.FenceGroupResponse).Epoch, LastEpoch: -1}}})
		if err := client.ItemError(&seek.(*proto.CommitOffsetResponse).Items[0].Error); err != nil {
			t.Fatal(err)
		}
		s.Sleep(5e9)
		fetched := s.call(s.dataLeader, &proto.FetchOffsetsRequest{Group: s.group,
			Items: []proto.FetchOffsetsItem{{TopicID: s.topic.ID, Partition: s.partition,
				OwnerEpoch: -1}}})
		if got := fetched.(*proto.FetchOffsetsResponse).Items[0]; got.Error.Failed() ||
			got.Committed != 0 {
			t.Errorf("the partition has %+v, want the committed offset 0", got)
		}
	})
}

// When the machine of a whole cluster is paused, its processes resume one after another. None of them
// has been silent for long while another was listening.
func TestPauseOfAllNodesMovesNoLeader(t *testing.T) {
	withHealthyCluster(t, 3, func(c *client.Cluster) {
		c.Create(&client.Topic{Name: "orders", Factor: 3, Partitions: make([]*client.History, 3)}, func() {})
		c.Await(world.HealTime, c.Changed)
		c.Sleep(5e9)
		before := world.DescribeView(c.Nodes[0].View)
		for range 20 {
			for _, n := range c.Nodes {
				n.PausedUntil = c.Clock.Elapsed + 2e9 + c.Between(0, 300e6)
			}
			c.Sleep(c.Between(3e9, 4e9))
		}
		if after := world.DescribeView(c.Nodes[0].View); after != before {
			t.Errorf("the leaders changed from%s to%s", before, after)
		}
	})
}
