package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const skewedShards = 3

// skewedScene has equally busy partitions whose leaders all start on the last shard of their nodes.
type skewedScene struct {
	plannedScene
	busy []int // partition numbers
}

func withSkewedLoad(t *testing.T, nodes int, balance bool, test func(*skewedScene)) {
	c := client.NewCluster(world.New(1, nodes))
	defer c.AbandonProcesses()
	defer c.ReplaceEntropy()()
	c.Heal()
	c.OnStart = append(c.OnStart, func(n *world.Node, o *loop.StepOptions) {
		n.Config.Broker.BalanceShards, o.NoPoison = balance, true
	})
	c.Plan.DiskLatencyMax, c.Plan.JobDelayMax, c.Network.DelayMax = 500e3, 5e6, 500e3
	for _, n := range c.Nodes {
		n.Shards = skewedShards
	}
	c.StartNodes()

	s := new(skewedScene)
	s.deposedScene = deposedScene{Cluster: c, t: t, topic: c.NewTopic()}
	s.topic.Factor = nodes
	s.topic.Resize(nodes * skewedShards * skewedShards)
	s.CreateAll(s.topic)
	s.Sleep(3e9)
	for number, p := range s.NewestView().TopicByName(s.topic.Name).Partitions {
		if s.Nodes[p.Leader-1].Step.ShardOf(p.ID) == skewedShards-1 {
			s.busy = append(s.busy, number)
			s.send(s.newFlow(s.topic, uint32(number)).newRoute())
		}
	}
	if s.uneven() == "" {
		t.Fatal("the load is even from the start")
	}
	test(s)
	if s.Failed != nil || len(s.backoffs) > 0 {
		t.Fatalf("the run failed with %v, and clients backed off after %q", s.Failed, s.backoffs)
	}
}

// send sends about ten messages of 16 KiB per second.
func (s *skewedScene) send(r *route) {
	s.After(s.Between(10e6, 190e6), func() { s.send(r) })
	s.Builder.Reset(proto.CodecNone)
	s.AppendRecord(&proto.Record{Timestamp: s.Clock.Now() / 1e6, Value: make([]byte, 16<<10)})
	batch := s.BuildBatch()
	r.call(func() proto.Message {
		return &proto.ProduceRequest{TopicID: s.topic.ID, Partition: r.number, LeaderEpoch: r.leader.LeaderEpoch,
			Acks: proto.AcksDurable, Batch: batch}
	}, func(proto.Message) {})
}

// uneven describes a node whose busy leaders or followers are not spread evenly, or returns "".
func (s *skewedScene) uneven() string {
	partitions := s.NewestView().TopicByName(s.topic.Name).Partitions
	for _, n := range s.Nodes {
		leaders, followers := make([]int, skewedShards), make([]int, skewedShards)
		for _, number := range s.busy {
			if p := partitions[number]; p.Leader == n.ID {
				leaders[n.Step.ShardOf(p.ID)]++
			} else {
				followers[n.Step.ShardOf(p.ID)]++
			}
		}
		// One follower is too little work to be worth a move.
		if slices.Max(leaders) > slices.Min(leaders) || slices.Max(followers) > slices.Min(followers)+2 {
			return fmt.Sprintf("the shards of %v have %v busy leaders and %v busy followers", n, leaders, followers)
		}
	}
	return ""
}

func (s *skewedScene) moves() (moves uint64) {
	for _, n := range s.Nodes {
		moves += n.Step.Views.Shards.Version() / 2
	}
	return moves
}

func (s *skewedScene) wantEvenAfter(wait int64) {
	s.t.Helper()
	if s.Sleep(wait); s.uneven() != "" {
		s.t.Fatalf("after %d moves, %s (%v)", s.moves(), s.uneven(), s.Failed)
	}
}

func TestASkewedLoadIsBalancedWithinAMinuteAndThenStays(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		withSkewedLoad(t, nodes, true, func(s *skewedScene) {
			s.wantEvenAfter(60e9)
			moves := s.moves()
			t.Logf("%d nodes made %d moves", nodes, moves)
			if s.Sleep(60e9); s.moves() != moves {
				t.Errorf("%d nodes made %d moves, and %d more in the next minute", nodes, moves, s.moves()-moves)
			}
		})
	}
}

func TestBalancingContinuesAfterRefusedMoves(t *testing.T) {
	withSkewedLoad(t, 1, true, func(s *skewedScene) {
		shards := &s.Nodes[0].Step.Views.Shards
		shards.BeginMove() // the node refuses all others
		if s.Sleep(45e9); s.moves() > 0 {
			t.Fatalf("got %d moves while another one was running", s.moves())
		}
		shards.EndMove()
		s.wantEvenAfter(45e9)
	})
}

func TestTheSettingTurnsBalancingOff(t *testing.T) {
	withSkewedLoad(t, 1, false, func(s *skewedScene) {
		if s.Sleep(90e9); s.moves() > 0 {
			t.Errorf("got %d moves, want none", s.moves())
		}
	})
}

func TestAResetReturnsLeadersAndFollowersToTheirShards(t *testing.T) {
	withSkewedLoad(t, 3, true, func(s *skewedScene) {
		placement := func() (shards []core.ShardID) {
			for _, n := range s.Nodes {
				for _, p := range s.NewestView().TopicByName(s.topic.Name).Partitions {
					shards = append(shards, n.Step.ShardOf(p.ID))
				}
			}
			return shards
		}
		original := placement()
		s.wantEvenAfter(60e9)
		r := s.newFlow(s.topic, 0).newRoute()
		for _, n := range s.Nodes {
			r.ConnTo(n).Request(&proto.BalanceShardsRequest{Action: proto.BalancingActionReset}, func(m proto.Message, e *proto.Error) {
				if m == nil {
					s.Fail("the reset of %v failed: %v", n, e)
				}
			})
		}
		if s.Sleep(60e9); !slices.Equal(placement(), original) {
			t.Errorf("the placement is %v, want %v", placement(), original)
		}
	})
}
