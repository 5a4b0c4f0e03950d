package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// withHealthyCluster runs a test in a cluster without random faults or workloads.
func withHealthyCluster(t *testing.T, nodes int, test func(*cluster)) {
	c := newWorld(1, options{nodes: nodes, kafka: true}).cluster
	defer c.abandonProcesses()
	c.withNodes(func() {
		c.heal()
		c.admin = c.newClient("admin")
		test(c)
	})
	if c.failed != nil {
		t.Fatal(c.failed)
	}
}

// deposedScene is a cluster in which a group coordinator has been replaced and does not know it.
// It can still reach one other node, which has the only replica of a topic's partition.
type deposedScene struct {
	*cluster
	t *testing.T

	group     string // does not exist yet
	topic     *clusterTopic
	partition uint32

	controller, deposed, successor, dataLeader *node
}

// withDeposedCoordinator runs a test in a deposedScene. If staleDataLeader is set, the partition's
// leader does not learn of the new coordinator either.
func withDeposedCoordinator(t *testing.T, staleDataLeader bool, test func(*deposedScene)) {
	withHealthyCluster(t, 5, func(c *cluster) {
		s := &deposedScene{cluster: c, t: t}
		s.createTopics()
		s.depose(s.chooseNodes(), staleDataLeader)
		test(s)
	})
}

func (s *deposedScene) createTopics() {
	s.topic = &clusterTopic{name: "orders", factor: 1, partitions: make([]*history, len(s.nodes))}
	s.create(s.topic, func() {})
	s.admin.insist(&proto.FenceGroupRequest{Group: "other"}, // creates the groups topic
		func(m proto.Message, _ *proto.Error) bool { return m != nil })
	s.await(clusterHealTime, s.changed)
	s.until(s.clock.monotonic+5e9, nil) // all nodes become voters of the metadata
	described := s.call(s.nodes[0], &proto.DescribeClusterRequest{})
	s.controller = s.nodes[described.(*proto.DescribeClusterResponse).Controller-1]
}

// chooseNodes picks a group and a partition, so that the other three nodes can replace the
// coordinator on their own. It returns the group's partition of the groups topic.
func (s *deposedScene) chooseNodes() uint32 {
	view := s.controller.view
	coordinators := view.TopicByName(core.GroupsTopic).Partitions
	for i := range 100 {
		s.group = fmt.Sprint("group-", i)
		number := proto.PartitionForKey([]byte(s.group), uint32(len(coordinators)))
		coordinator := coordinators[number]
		for k, p := range view.TopicByName(s.topic.name).Partitions {
			if coordinator.Leader != s.controller.id && p.Leader != s.controller.id &&
				!slices.Contains(coordinator.Voters, p.Leader) {
				s.deposed, s.dataLeader = s.nodes[coordinator.Leader-1], s.nodes[p.Leader-1]
				s.partition = uint32(k)
				return number
			}
		}
	}
	s.t.Fatalf("no group has a suitable coordinator: %s", s.describe())
	return 0
}

// depose makes the coordinator look dead to the other three nodes, and waits for its successor.
func (s *deposedScene) depose(number uint32, staleDataLeader bool) {
	const lasts = 1e9 // too short for a connection to time out
	s.deposed.rejectsUntil = s.clock.monotonic + lasts
	for _, socket := range s.deposed.sockets {
		if other := socket.other.node; other != s.dataLeader {
			s.cut(s.deposed, other, lasts)
			s.cut(other, s.deposed, lasts)
			socket.other.reset()
		}
	}
	if staleDataLeader {
		s.cut(s.controller, s.dataLeader, lasts)
	}
	s.wait("a new coordinator", func() bool {
		leader := s.controller.view.TopicByName(core.GroupsTopic).Partitions[number].Leader
		s.successor = s.nodes[leader-1]
		return s.successor != s.deposed
	})
	s.until(s.clock.monotonic+50e6, nil) // it starts serving
}

func (s *deposedScene) wait(what string, ok func() bool) {
	s.t.Helper()
	if !s.until(s.clock.monotonic+10e9, ok) {
		s.t.Fatalf("timed out waiting for %s (%v): %s", what, s.failed, s.describe())
	}
}

// call sends a request that must succeed, and returns the response.
func (s *deposedScene) call(n *node, m proto.Message) (response proto.Message) {
	s.t.Helper()
	s.wait("a connection", func() bool { return s.admin.to(n) != nil })
	done, err := false, (*proto.Error)(nil)
	s.admin.to(n).ask(m, func(m proto.Message, e *proto.Error) { done, response, err = true, m, e })
	if s.wait("a response", func() bool { return done }); response == nil {
		s.t.Fatalf("%T to %v failed: %v", m, n, err)
	}
	return response
}

// callKafka is like call, for Kafka's protocol.
func (s *deposedScene) callKafka(n *node, m kmsg.Request) (response kmsg.Response) {
	s.t.Helper()
	conns := kafkaConns{}
	s.wait("a connection", func() bool { return conns.to(s.admin.to(n)) != nil })
	conns[n].ask(m, requestTime, func(m kmsg.Response) { response = m })
	s.wait("a response", func() bool { return response != nil })
	return response
}

// A consumer that is told that its group has no offset resets its position.
func TestDeposedCoordinatorDoesNotDenyOffsets(t *testing.T) {
	withDeposedCoordinator(t, false, func(s *deposedScene) {
		committed := s.callKafka(s.successor, &kmsg.OffsetCommitRequest{Version: 8, Group: s.group,
			Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: s.topic.name,
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: int32(s.partition),
					Offset: 7}}}}}).(*kmsg.OffsetCommitResponse)
		if code := committed.Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatalf("the commit failed with error %d", code)
		}
		fetched := s.callKafka(s.deposed, &kmsg.OffsetFetchRequest{Version: 7, Group: s.group,
			Topics: []kmsg.OffsetFetchRequestTopic{{Topic: s.topic.name,
				Partitions: []int32{int32(s.partition)}}}}).(*kmsg.OffsetFetchResponse)
		if fetched.ErrorCode != kafkaNotCoordinator {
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
			Items: []proto.CommitOffsetItem{{TopicID: s.topic.id, Partition: s.partition,
				OwnerEpoch: fence.(*proto.FenceGroupResponse).Epoch, LastEpoch: -1}}})
		if err := itemError(&seek.(*proto.CommitOffsetResponse).Items[0].Error); err != nil {
			t.Fatal(err)
		}
		s.until(s.clock.monotonic+5e9, nil)
		fetched := s.call(s.dataLeader, &proto.FetchOffsetsRequest{Group: s.group,
			Items: []proto.FetchOffsetsItem{{TopicID: s.topic.id, Partition: s.partition,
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
	withHealthyCluster(t, 3, func(c *cluster) {
		c.create(&clusterTopic{name: "orders", factor: 3, partitions: make([]*history, 3)}, func() {})
		c.await(clusterHealTime, c.changed)
		c.until(c.clock.monotonic+5e9, nil)
		before := describeView(c.nodes[0].view)
		for range 20 {
			for _, n := range c.nodes {
				n.pausedUntil = c.clock.monotonic + 2e9 + c.between(0, 300e6)
			}
			c.until(c.clock.monotonic+c.between(3e9, 4e9), nil)
		}
		if after := describeView(c.nodes[0].view); after != before {
			t.Errorf("the leaders changed from%s to%s", before, after)
		}
	})
}
