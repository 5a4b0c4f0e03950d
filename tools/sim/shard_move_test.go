package main

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const movingShards = 3

// withShardScene runs a planned scene on a single broker and in a cluster. Only the test moves partitions.
func withShardScene(t *testing.T, test func(*plannedScene)) {
	for _, nodes := range []int{1, 3} {
		for seed := uint64(1); seed <= 2 && (seed == 1 || !testing.Short()); seed++ {
			t.Run(fmt.Sprintf("nodes=%d,seed=%d", nodes, seed), func(t *testing.T) {
				w := world.New(seed, nodes)
				w.Plan.Reactors = 2
				w.OnStart = append(w.OnStart, func(_ *world.Node, o *loop.StepOptions) { o.Config.Broker.BalanceShards = false })
				for _, n := range w.Nodes {
					n.Shards = movingShards
				}
				runPlannedSceneOn(t, w, func(s *plannedScene) {
					s.flows[0].subscribe()
					s.consumeAllWithKafka(s.replicas()[0])
				}, test)
			})
		}
	}
}

func (s *plannedScene) partitionID(topic *client.Topic, number int) core.PartitionID {
	return s.NewestView().TopicByName(topic.Name).Partitions[number].ID
}

// beginShardMove moves a node's replica to the next shard. The result reports whether that has finished.
func (s *plannedScene) beginShardMove(n *world.Node, id core.PartitionID) (finished func() bool) {
	to, done := (n.Step.ShardOf(id)+1)%movingShards, false
	n.Step.MovePartition(id, to, func(moved bool) {
		if done = true; !moved || n.Step.ShardOf(id) != to {
			s.Fail("%v did not move partition %d to shard %d", n, id, to)
		}
	})
	return func() bool { return done }
}

func (s *plannedScene) moveShard(n *world.Node, id core.PartitionID) {
	s.wait("a move between shards", s.beginShardMove(n, id))
}

// subscribe adds a consumer to which the broker pushes messages. Its credit is always low.
func (f *flow) subscribe() {
	const credit = 1 << 10
	r, offset := f.newRoute(), int64(0)
	f.arrivedAt["subscriber"] = map[int64]int64{}
	conn := r.ConnTo(f.Nodes[r.leader.NodeID-1])
	conn.Pushed = func(id uint64, m *proto.DeliverPush) {
		first, _, err := proto.NextBatch(m.Batches)
		if m.Error != nil && m.Error.Failed() || err != nil || first.BaseOffset() != offset {
			f.Fail("a subscriber at offset %d got the error %v, or other offsets", offset, m.Error)
			return
		}
		offset = f.read("subscriber", offset, m.Batches)
		conn.Notify(&proto.CreditRequest{Subscription: id, Bytes: uint64(len(m.Batches))})
	}
	conn.Request(&proto.SubscribeRequest{CreditBytes: credit, Add: []proto.SubscribePartition{{TopicID: f.topic.ID,
		Partition: f.number, LeaderEpoch: -1, LastEpoch: -1}}}, func(m proto.Message, e *proto.Error) {
		if m == nil || client.FirstItemError(m) != nil {
			f.Fail("the subscription failed: %v, %+v", e, m)
		}
	})
}

// consumeAllWithKafka adds a Kafka consumer whose fetches list all of the topic's partitions that a node leads.
func (s *plannedScene) consumeAllWithKafka(n *world.Node) {
	const name = "Kafka consumer of several partitions"
	offsets := map[int32]int64{}
	for number, p := range s.NewestView().TopicByName(s.topic.Name).Partitions {
		if p.Leader == n.ID {
			offsets[int32(number)], s.flows[number].arrivedAt[name] = 0, map[int64]int64{}
		}
	}
	conns, conn := client.KafkaConns{}, s.flows[0].newRoute().ConnTo(n)
	s.wait("a connection", func() bool { return conns.To(conn) != nil })
	var fetch func()
	fetch = func() {
		request := kmsg.NewPtrFetchRequest()
		request.Version, request.MinBytes, request.MaxWaitMillis = 16, 1, 1000
		request.Topics = []kmsg.FetchRequestTopic{{TopicID: s.topic.ID}}
		for number := range int32(len(s.topic.Partitions)) {
			if offset, led := offsets[number]; led {
				request.Topics[0].Partitions = append(request.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{
					Partition: number, CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: 1 << 20})
			}
		}
		conns.To(conn).Send(request, func(m kmsg.Response) {
			if m == nil {
				s.Fail("a Kafka consumer lost its connection")
				return
			}
			for _, p := range m.(*kmsg.FetchResponse).Topics[0].Partitions {
				if p.ErrorCode != 0 {
					s.Fail("a Kafka consumer got error %d for partition %d", p.ErrorCode, p.Partition)
				}
				offsets[p.Partition] = s.flows[p.Partition].read(name, offsets[p.Partition], p.RecordBatches)
			}
			fetch()
		})
	}
	fetch()
}

// The scene's clients back off after any error, because no leader changes.
func TestClientsNoticeNoMoveBetweenShards(t *testing.T) {
	withShardScene(t, func(s *plannedScene) {
		epoch := func() core.LeaderEpoch { return s.replicas()[0].Step.Parts(s.partitionID(s.topic, 0)).LeaderEpoch() }
		before := epoch()
		for i := range 30 {
			replicas := s.replicas()
			s.moveShard(replicas[i%2*(i%len(replicas))], s.partitionID(s.topic, 0)) // every other move is the leader's
			s.Sleep(s.Between(20e6, 50e6))
		}
		if now := epoch(); now != before {
			s.t.Errorf("the leader epoch went from %d to %d, want no change", before, now)
		}
	})
}

func TestOpenTransactionsMoveBetweenShards(t *testing.T) {
	withShardScene(t, func(s *plannedScene) {
		topic := s.flows[len(s.flows)-1].topic
		p := s.NewestView().TopicByName(topic.Name).Partitions[0]
		for range 15 {
			s.moveShard(s.Nodes[p.Leader-1], p.ID)
			s.Sleep(s.Between(20e6, 50e6))
		}
	})
}

func TestShareConsumerKeepsItsJobsInAMoveBetweenShards(t *testing.T) {
	withShardScene(t, func(s *plannedScene) {
		c, acks := s.holdJobs()
		s.moveShard(s.replicas()[0], s.partitionID(s.topic, 0))
		s.Sleep(1200e6) // longer than a worker has to claim its leases after a change of leader
		if p := c.fetch(acks); p.AcknowledgeErrorCode != 0 || p.ErrorCode != 0 {
			s.t.Fatalf("got %+v, want a successful ack", p)
		}
		s.expectFirstJob(acks[0].FirstOffset, false)
	})
}

// The worker acks one job and closes its subscription, at each moment of a move. The next worker must get the other
// job at once, on its first attempt.
func TestWorkerClosesDuringAMoveBetweenShards(t *testing.T) {
	withShardScene(t, func(s *plannedScene) {
		owner, leader, f := s.join("closing")[0], s.replicas()[0], s.flows[0]
		r := f.newRoute()
		conn, next := r.ConnTo(leader), int64(0)
		for delay := int64(0); delay < 12e6; delay += 400e3 {
			var jobs []int64
			conn.Leased = func(_ uint64, m *proto.LeasedPush) {
				for _, lease := range m.Leases {
					for offset := lease.BaseOffset; offset < lease.NextOffset; offset++ {
						if jobs = append(jobs, offset); lease.Attempt != 1 {
							s.Fail("%d ns into a move, job %d lost an attempt", delay, offset)
						}
					}
				}
			}
			id := conn.Request(&proto.LeaseRequest{Group: "closing", MemberID: "m", CreditRecords: 2, Add: []proto.LeasePartition{{
				TopicID: s.topic.ID, LeaderEpoch: -1, OwnerEpoch: owner}}}, func(proto.Message, *proto.Error) {})
			if s.wait("two jobs", func() bool { return len(jobs) == 2 }); jobs[0] != next {
				s.t.Fatalf("got the jobs %v, want %d first", jobs, next)
			}
			finished, acked := s.beginShardMove(leader, s.partitionID(s.topic, 0)), false
			s.Sleep(delay)
			f.settle(r, "closing", proto.LeasedRange{BaseOffset: next, NextOffset: next + 1, Attempt: 1}, proto.SettlementAck, 0,
				func() { acked = true })
			conn.Request(&proto.LeaseRequest{Subscription: id, Close: true, Release: true}, func(proto.Message, *proto.Error) {})
			s.wait("the move and the ack", func() bool { return finished() && acked })
			s.Sleep(30e6)
			next++
		}
	})
}
