package main

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// withFullFollower runs a test with a new leader, a node that is down, and a follower that has a full
// disk. That follower has the first batches, and no room for the rest.
func withFullFollower(t *testing.T, stored, missing int, test func(s *repairScene, full *world.Node)) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(stored)
		s.Sleep(10e9)
		nodes := s.replicas()
		full := nodes[2]
		total, free, _ := full.Files.Space()
		s.Plan.FullDisk = true
		full.Files.SetCapacity(total - free + 450<<10)
		s.Sleep(6e9)
		s.produce(missing)
		s.Sleep(1e9)
		nodes[0].KeptDown = true
		nodes[0].Kill()
		s.Sleep(5e9)
		test(s, full)
	})
}

func TestReadsAndTrimsWorkWithOneReplicaDownAndOneFull(t *testing.T) {
	for _, size := range [][2]int{{30, 12}, {6, 5}, {20, 40}, {0, 30}, {6, 29}} {
		t.Run(fmt.Sprintf("%d batches stored and %d missing", size[0], size[1]), func(t *testing.T) {
			withFullFollower(t, size[0], size[1], func(s *repairScene, _ *world.Node) {
				for offset, want := range s.batches {
					got := s.call(s.replicas()[0], &proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: -1,
						Offset: int64(offset), LastEpoch: -1, MaxBytes: 1}).(*proto.FetchResponse).Batches
					if !bytes.HasSuffix(got, want.Records()) {
						t.Fatalf("cannot read offset %d", offset)
					}
				}
				if s.tryFor(60e9, &proto.DeleteRecordsRequest{TopicID: s.topic.ID, LeaderEpoch: -1, BeforeOffset: -1}) == nil {
					t.Fatalf("the trim has failed: %s", s.Describe())
				}
			})
		})
	}
}

// The leader fails before it has told the next one that the last batch is committed.
func TestMessagesThatAFullFollowerHidesAreOnlyDelayed(t *testing.T) {
	for _, fix := range []string{"free space", "start the node"} {
		t.Run(fix, func(t *testing.T) {
			withRepairScene(t, 3, func(s *repairScene) {
				s.produce(20)
				s.Sleep(10e9)
				nodes := s.replicas()
				down, full := nodes[0], nodes[2]
				total, free, _ := full.Files.Space()
				s.Plan.FullDisk = true
				full.Files.SetCapacity(total - free + 450<<10)
				s.Sleep(6e9)
				s.produce(40)
				down.KeptDown = true
				down.Kill()
				s.Sleep(60e9)
				last := len(s.batches) - 1
				if !s.has(last-1) || s.has(last) {
					t.Fatalf("want only the last batch to be hidden: %s", s.Describe())
				}
				end := s.call(s.replicas()[0], &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: s.topic.ID,
					LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}}).(*proto.ListOffsetsResponse).Items[0]
				if end.Offset >= 0 {
					t.Errorf("got %+v, want an error instead of the partition's end", end)
				}
				if fix == "free space" {
					full.Files.SetCapacity(1 << 40)
				} else {
					s.start(down)
				}
				s.Sleep(30e9)
				for offset := range s.batches {
					if !s.has(offset) {
						t.Errorf("offset %d is lost", offset)
					}
				}
			})
		})
	}
}

func TestAReadOnlyLeaderConfirmsItsLogEnd(t *testing.T) {
	withFullFollower(t, 20, 40, func(s *repairScene, full *world.Node) {
		leader := s.replicas()[0]
		request := &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: s.topic.ID, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}}
		reportsEnd := func() bool {
			return s.call(leader, request).(*proto.ListOffsetsResponse).Items[0].Offset == int64(len(s.batches))
		}
		if !reportsEnd() {
			t.Fatal("the leader doesn't report its log end")
		}
		if s.Cut(full, leader, 5e9); reportsEnd() {
			t.Error("the leader reports its log end, although it may have been replaced")
		}
	})
}

func TestDeletingATopicFreesAFullFollowerWithOneReplicaDown(t *testing.T) {
	withFullFollower(t, 20, 12, func(s *repairScene, full *world.Node) {
		deleted := false
		s.DeleteTopic(s.topic, func() { deleted = true })
		s.Sleep(30e9)
		if _, free, _ := full.Files.Space(); !deleted || free < 2<<20 {
			t.Errorf("deleted: %t, %d bytes are free", deleted, free)
		}
	})
}

func TestDeletingAGroupNeedsOnlyItsOwnTopics(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		single := &client.Topic{Name: "single", Factor: 1, Partitions: make([]*client.History, 3)}
		s.Create(single, func() {})
		s.Create(&client.Topic{Name: "double", Factor: 2, Partitions: make([]*client.History, 6)}, func() {})
		s.Admin.Retry(&proto.FenceGroupRequest{Group: "other"}, // creates the groups topic
			func(m proto.Message, _ *proto.Error) bool { return m != nil })
		s.Await(world.HealTime, s.Changed)
		s.Sleep(2e9)
		leader := func(topic, key string) *world.Node {
			all := s.NewestView().TopicByName(topic).Partitions
			return s.Nodes[all[proto.PartitionForKey([]byte(key), uint32(len(all)))].Leader-1]
		}
		// Each group has the name of its topic.
		for _, topic := range []*client.Topic{s.topic, single} {
			name := topic.Name
			fence := s.call(leader(core.GroupsTopic, name), &proto.FenceGroupRequest{Group: name}).(*proto.FenceGroupResponse)
			s.call(leader(name, name), &proto.CommitOffsetRequest{Group: name, Seek: true, Items: []proto.CommitOffsetItem{{
				TopicID: topic.ID, Partition: proto.PartitionForKey([]byte(name), uint32(len(topic.Partitions))),
				OwnerEpoch: fence.Epoch, LastEpoch: -1}}})
		}
		s.Sleep(1e9)
		down := leader(single.Name, single.Name)
		s.stop(down)
		s.Sleep(3e9)
		s.call(leader(core.GroupsTopic, s.topic.Name), &proto.DeleteGroupRequest{Group: s.topic.Name})

		deleted, coordinator := false, leader(core.GroupsTopic, single.Name)
		s.wait("a connection", func() bool { return s.Admin.ConnTo(coordinator) != nil })
		s.Admin.ConnTo(coordinator).Request(&proto.DeleteGroupRequest{Group: single.Name},
			func(m proto.Message, _ *proto.Error) { deleted = m != nil })
		if s.Sleep(3e9); deleted {
			t.Error("a group was deleted without its offset on the node that is down")
		}
	})
}
