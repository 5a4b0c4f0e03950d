package main

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// A follower with a full disk deletes what its leader has deleted, before it learns the cause.
func TestAReplicaWhoseDiskWasFullSkipsExpiredMessages(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			withHealthyCluster(t, 3, func(c *client.Cluster) {
				checkFullExpiry(&repairScene{deposedScene: deposedScene{Cluster: c, t: t}, valueBytes: 100 << 10}, restart)
			})
		})
	}
}

func checkFullExpiry(s *repairScene, restart bool) {
	s.topic = s.NewTopic()
	s.topic.Factor = 3
	s.topic.Resize(1)
	s.topic.Set("message.ttl.ms", 20_000)
	s.topic.Set("queue.ack.timeout.ms", 1000)
	s.CreateAll(s.topic)
	s.Sleep(5e9)
	s.produce(25)
	follower, id := s.replicas()[1], s.NewestView().TopicByName(s.topic.Name).Partitions[0].ID
	total, free, _ := follower.Files.Space()
	s.Plan.FullDisk = true
	follower.Files.SetCapacity(total - free + 64<<10)
	s.Sleep(2e9)
	s.produce(100)
	expired := len(s.batches)
	s.Sleep(60e9)
	follower.Files.SetCapacity(10 * total)
	if restart {
		s.stop(follower)
		s.start(follower)
	}
	s.Sleep(5e9)
	s.produce(1)
	s.Await(world.HealTime, s.Settled)
	s.try(&proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: s.topic.Name, NodeID: uint32(follower.ID)})
	s.wait("the new leader", func() bool { return s.replicas()[0] == follower })
	s.produce(1)
	if log := follower.Step.Parts(id).Log; log.TrimmedOffset() == 0 {
		s.t.Fatalf("the new leader starts at %d, and has deleted nothing for an unknown cause", log.StartOffset())
	}
	got := s.call(follower, &proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: -1, LastEpoch: -1, MaxBytes: 1})
	if next := proto.Batch(got.(*proto.FetchResponse).Batches).NextOffset(); next != int64(expired) {
		s.t.Errorf("a fetch at offset 0 continues at %d, want %d, the first unexpired message", next, expired)
	}
}
