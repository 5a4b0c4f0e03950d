package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// leaderChanges are the ways in which a partition can lose its leader. An isolated one keeps running, as after a false alarm.
var leaderChanges = map[string]func(s *workerScene, leader *world.Node){
	"killed": func(_ *workerScene, leader *world.Node) {
		leader.KeptDown = true
		leader.Kill()
	},
	"isolated": (*workerScene).isolate,
	"transferred": func(s *workerScene, leader *world.Node) {
		s.call(leader, &proto.AlterClusterRequest{Action: proto.ClusterActionTransferLeader, Topic: s.topic.Name,
			NodeID: uint32(s.replicas()[1].ID)})
	},
}

// changeLeaderAfterTwoJobs delivers jobs 0 and 1, and returns the leader that follows the change.
func (s *workerScene) changeLeaderAfterTwoJobs(change func(*workerScene, *world.Node)) *world.Node {
	old := s.replicas()[0]
	s.call(old, s.job())
	s.call(old, s.job())
	s.wait("two jobs", func() bool { return len(s.delivered) == 2 })
	change(s, old)
	s.wait("a new leader", func() bool { return s.replicas()[0] != old })
	s.Sleep(100e6) // it starts serving
	return s.replicas()[0]
}

func TestALeaderChangeRepeatsNoJobOfASlowWorker(t *testing.T) {
	for name, change := range leaderChanges {
		for _, delay := range []time.Duration{0, 600 * time.Millisecond, 3 * time.Second, 9 * time.Second} {
			t.Run(fmt.Sprint(name, " ", delay), func(t *testing.T) {
				withWorkerScene(t, func(s *workerScene) {
					leader := s.changeLeaderAfterTwoJobs(change)
					s.Sleep(int64(delay))
					s.lease()
					s.call(leader, s.job())
					s.wait("a new job", func() bool { return len(s.delivered) > 2 })
					s.Sleep(700e6) // a slow round trip
					s.call(leader, &proto.SettleRequest{Group: "g", MemberID: "m", TopicID: s.topic.ID,
						Ranges: []proto.SettledRange{{NextOffset: 2, Attempt: 1, Outcome: proto.SettlementExtend}}})
					s.wantDelivered("0/1", "1/1", "2/1")
				})
			})
		}
	}
}

// moveToNextNode transfers the partition's leadership to its first follower.
func (s *workerScene) moveToNextNode(leader *world.Node) {
	leaderChanges["transferred"](s, leader)
	s.wait("a new leader", func() bool { return s.replicas()[0] != leader })
	s.Sleep(100e6) // it starts serving
}

// moveToNextShard moves the partition within a node.
func (s *workerScene) moveToNextShard(n *world.Node) {
	id, moved := s.NewestView().TopicByName(s.topic.Name).Partitions[0].ID, false
	from := n.Step.ShardOf(id)
	n.Step.MovePartition(id, (from+1)%core.ShardID(n.Shards), func(ok bool) { moved = ok })
	s.wait("a move between shards", func() bool { return moved && n.Step.ShardOf(id) != from })
}

// The second move begins before the worker has reached the first successor.
func TestTwoPlannedMovesRepeatNoJobOfASlowWorker(t *testing.T) {
	secondMoves := map[string]func(*workerScene, *world.Node){
		"to another node":  (*workerScene).moveToNextNode,
		"to another shard": (*workerScene).moveToNextShard,
	}
	for name, move := range secondMoves {
		for _, between := range []time.Duration{0, 500 * time.Millisecond, 2 * time.Second} {
			t.Run(fmt.Sprint(name, " ", between), func(t *testing.T) {
				withWorkerScene(t, func(s *workerScene) {
					s.moveToNextNode(s.replicas()[0]) // the next move returns to the only node with two shards
					s.lease()
					leader := s.changeLeaderAfterTwoJobs(leaderChanges["transferred"])
					s.Sleep(int64(between))
					move(s, leader)
					s.Sleep(3e9)
					s.lease()
					s.call(s.replicas()[0], &proto.SettleRequest{Group: "g", MemberID: "m", TopicID: s.topic.ID,
						Ranges: []proto.SettledRange{{NextOffset: 2, Attempt: 1, Outcome: proto.SettlementExtend}}})
					s.wantDelivered("0/1", "1/1")
				})
			})
		}
	}
}

// The worker says that job 1 never arrived.
func TestANewLeaderRedeliversAJobThatReachedNoWorkerAtOnce(t *testing.T) {
	for _, name := range []string{"killed", "isolated"} {
		t.Run(name, func(t *testing.T) {
			withWorkerScene(t, func(s *workerScene) {
				leader := s.changeLeaderAfterTwoJobs(leaderChanges[name])
				s.call(leader, &proto.LeaseRequest{Group: "g", MemberID: "m", CreditRecords: 100,
					Add: []proto.LeasePartition{{TopicID: s.topic.ID, LeaderEpoch: -1, OwnerEpoch: s.owner, ReceivedEnd: 1}}})
				if s.Sleep(100e6); !slices.Equal(s.delivered, []string{"0/1", "1/1", "1/2"}) {
					t.Errorf("the worker got %v, want only job 1 again", s.delivered)
				}
			})
		})
	}
}
