package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// offlineScene has a topic that goes offline with one node, and a healthy topic. Offsets are in that order.
type offlineScene struct {
	*repairScene
	topics [2]string
	victim *world.Node
}

func withOfflineScene(t *testing.T, replicas int, test func(*offlineScene)) {
	withRepairScene(t, replicas, func(r *repairScene) {
		s := &offlineScene{r, [2]string{r.topic.Name, "healthy"}, r.replicas()[replicas-1]}
		s.group, s.valueBytes = "sink", 10
		s.Create(&client.Topic{Name: "healthy", Factor: 3, Partitions: make([]*client.History, 1)}, func() {})
		s.Admin.Retry(&proto.FenceGroupRequest{Group: "other"}, // creates the groups topic
			func(m proto.Message, _ *proto.Error) bool { return m != nil })
		s.Await(world.HealTime, s.Changed)
		s.produce(9)
		s.Sleep(2e9)
		test(s)
	})
}

func (s *offlineScene) coordinator() *world.Node {
	all := s.NewestView().TopicByName(core.GroupsTopic).Partitions
	return s.Nodes[all[proto.PartitionForKey([]byte(s.group), uint32(len(all)))].Leader-1]
}

func (s *offlineScene) goOffline() {
	s.victim.KeptDown = true
	s.victim.Kill()
	s.Sleep(6e9)
}

func (s *offlineScene) comeBack() {
	s.start(s.victim)
	s.Sleep(6e9)
}

func (s *offlineScene) commit(offsets ...int64) {
	s.t.Helper()
	m := &kmsg.OffsetCommitRequest{Version: 8, Group: s.group, Generation: -1}
	for i, offset := range offsets {
		if offset >= 0 {
			m.Topics = append(m.Topics, kmsg.OffsetCommitRequestTopic{Topic: s.topics[i],
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}})
		}
	}
	for _, t := range s.callKafka(s.coordinator(), m).(*kmsg.OffsetCommitResponse).Topics {
		if code := t.Partitions[0].ErrorCode; code != 0 {
			s.t.Fatalf("the commit for %s failed with error %d", t.Topic, code)
		}
	}
}

// expectOffsets fetches the offsets as a consumer, a lag exporter and an admin client do.
func (s *offlineScene) expectOffsets(want ...int64) {
	s.t.Helper()
	named := []kmsg.OffsetFetchRequestTopic{{Topic: s.topics[0], Partitions: []int32{0}}, {Topic: s.topics[1], Partitions: []int32{0}}}
	for _, m := range []kmsg.OffsetFetchRequest{{}, {Topics: named}, {Topics: named, RequireStable: true}} {
		m.Version, m.Group = 7, s.group
		response := s.callKafka(s.coordinator(), &m).(*kmsg.OffsetFetchResponse)
		got := map[string]int64{s.topics[0]: -1, s.topics[1]: -1}
		for _, t := range response.Topics {
			if got[t.Topic] = t.Partitions[0].Offset; t.Partitions[0].ErrorCode != 0 {
				s.t.Fatalf("%+v failed: %+v", m, t)
			}
		}
		if response.ErrorCode != 0 || got[s.topics[0]] != want[0] || got[s.topics[1]] != want[1] {
			s.t.Fatalf("%+v got %v and error %d, want %v", m, got, response.ErrorCode, want)
		}
	}
}

// stored returns the offset in the partition that goes offline, and takes it over unless owner is -1.
func (s *offlineScene) stored(owner int64) int64 {
	return s.call(s.replicas()[0], &proto.FetchOffsetsRequest{Group: s.group,
		Items: []proto.FetchOffsetsItem{{TopicID: s.topic.ID, OwnerEpoch: owner}}}).(*proto.FetchOffsetsResponse).Items[0].Committed
}

func (s *offlineScene) commitNatively(owner, offset int64, seek bool) {
	s.t.Helper()
	response := s.call(s.replicas()[0], &proto.CommitOffsetRequest{Group: s.group, Seek: seek,
		Items: []proto.CommitOffsetItem{{TopicID: s.topic.ID, OwnerEpoch: owner, Offset: offset, LastEpoch: -1}}})
	if err := client.ItemError(&response.(*proto.CommitOffsetResponse).Items[0].Error); err != nil {
		s.t.Fatal(err)
	}
}

func (s *offlineScene) joinNatively(topics ...string) *proto.JoinGroupResponse {
	return s.call(s.coordinator(), &proto.JoinGroupRequest{Group: s.group, MemberID: "sdk", Topics: topics,
		SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000}).(*proto.JoinGroupResponse)
}

func TestOfflinePartitionKeepsItsOffset(t *testing.T) {
	for _, replicas := range []int{1, 2} {
		withOfflineScene(t, replicas, func(s *offlineScene) {
			s.commit(3, 4)
			s.goOffline()
			s.expectOffsets(3, 4)
			s.commit(5, 6)
			coordinator := s.coordinator()
			s.stop(coordinator)
			s.start(coordinator)
			s.Sleep(8e9)
			s.expectOffsets(5, 6)
			if s.comeBack(); s.stored(-1) != 5 {
				t.Fatalf("the partition has offset %d, want the deferred commit of 5", s.stored(-1))
			}
			s.commit(2, 7)
			s.expectOffsets(2, 7)
		})
	}
}

func TestOfflinePartitionGetsItsDeferredCommitAfterANodeIsAbandoned(t *testing.T) {
	for _, c := range []struct{ committed, want int64 }{{5, 5}, {1000, 9}} { // 9 messages survive
		withOfflineScene(t, 2, func(s *offlineScene) {
			s.commit(3, 4)
			s.goOffline()
			s.commit(c.committed, 6)
			s.call(s.coordinator(), &proto.AlterClusterRequest{Action: proto.ClusterActionAbandon,
				Replicas: []uint32{uint32(s.victim.ID)}, TimeoutMs: 10_000})
			s.produce(3)
			s.Sleep(3e9)
			s.expectOffsets(c.want, 6)
		})
	}
}

func TestOfflinePartitionHasNoOffsetForANewGroup(t *testing.T) {
	withOfflineScene(t, 1, func(s *offlineScene) {
		s.goOffline()
		s.commit(-1, 4)
		s.expectOffsets(-1, 4)
	})
}

func TestOfflinePartitionReportsTheOffsetOfASeek(t *testing.T) {
	withOfflineScene(t, 1, func(s *offlineScene) {
		s.commit(8, 4)
		fence := s.call(s.coordinator(), &proto.FenceGroupRequest{Group: s.group}).(*proto.FenceGroupResponse)
		s.commitNatively(fence.Epoch, 1, true)
		s.Sleep(1e9)
		s.goOffline()
		s.expectOffsets(1, 4)
	})
}

func TestOfflinePartitionReportsNoCopyFromBeforeAnSDKCommit(t *testing.T) {
	withOfflineScene(t, 1, func(s *offlineScene) {
		s.commit(3, 4)
		joined := s.joinNatively(s.topic.Name)
		owner := joined.Assignment.Topics[0].Partitions[0].OwnerEpoch
		s.stored(owner)
		s.commitNatively(owner, 7, false)
		s.goOffline()
		if got := s.callKafka(s.coordinator(), &kmsg.OffsetFetchRequest{Version: 7, Group: s.group}); got.(*kmsg.OffsetFetchResponse).ErrorCode == 0 {
			t.Fatalf("got %+v, want an error", got)
		}

		// Without SDK consumers, the coordinator finds the offsets again, as it does after an upgrade.
		s.call(s.coordinator(), &proto.LeaveGroupRequest{Group: s.group, MemberID: "sdk", MemberEpoch: joined.MemberEpoch})
		s.commit(-1, 5)
		s.comeBack()
		s.goOffline()
		s.expectOffsets(7, 5)
	})
}

func TestOfflinePartitionGetsItsDeferredCommitBeforeAnSDKConsumerStarts(t *testing.T) {
	withOfflineScene(t, 1, func(s *offlineScene) {
		s.commit(3, 4)
		s.goOffline()
		s.commit(5, 6)
		joined := s.joinNatively(s.topics[:]...)
		if topics := joined.Assignment.Topics; len(topics) != 1 || topics[0].Name != "healthy" {
			t.Fatalf("the consumer got %+v, want only the healthy topic", topics)
		}
		s.comeBack()
		next := s.call(s.coordinator(), &proto.HeartbeatRequest{Group: s.group, MemberID: "sdk", MemberEpoch: joined.MemberEpoch,
			Applied: joined.Assignment.Version}).(*proto.HeartbeatResponse).Assignment
		if next == nil || len(next.Topics) != 2 || s.stored(-1) != 5 {
			t.Fatalf("the consumer got %+v and offset %d, want both topics and 5", next, s.stored(-1))
		}
	})
}
