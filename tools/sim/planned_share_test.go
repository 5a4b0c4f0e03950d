package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

type shareAck = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func (f *flow) shareFetch(group string, epoch int32, acks []shareAck) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{Version: 1, GroupID: &group, MemberID: new("m"), ShareSessionEpoch: epoch,
		MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: f.topic.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{
			Partition: int32(f.number), AcknowledgementBatches: acks}}}}}
}

func acceptAll(p kmsg.ShareFetchResponseTopicPartition) (acks []shareAck) {
	for _, r := range p.AcquiredRecords {
		acks = append(acks, shareAck{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{1}})
	}
	return acks
}

// shareConsumer acts like Kafka's clients. It acknowledges a response's records in its next fetch, only at the
// node that sent them, and discards those acks if the partition has an error.
type shareConsumer struct {
	*route
	conns client.KafkaConns
}

func (f *flow) startShareConsumer() {
	f.join("share")
	f.arrivedAt["share consumer"] = map[int64]int64{}
	(&shareConsumer{f.newRoute(), client.KafkaConns{}}).open()
}

func (c *shareConsumer) open() {
	c.do(func(conn *client.Conn, failed func(*proto.Error)) {
		if k := c.conns.To(conn); k != nil {
			c.fetch(k, 0, nil, failed)
		} else { // still connecting
			c.After(500e3, c.open)
		}
	})
}

func (c *shareConsumer) fetch(k *client.KafkaConn, epoch int32, acks []shareAck, failed func(*proto.Error)) {
	f := c.flow
	k.Send(f.shareFetch("share", epoch, acks), func(m kmsg.Response) {
		response, _ := m.(*kmsg.ShareFetchResponse)
		if response == nil || response.ErrorCode != 0 {
			f.Fail("the share session ended with %+v", response)
			return
		}
		p := response.Topics[0].Partitions[0]
		next := acceptAll(p)
		for _, r := range p.AcquiredRecords {
			f.arrived("share consumer", r.FirstOffset, r.LastOffset+1)
		}
		switch {
		case p.AcknowledgeErrorCode != 0 || p.ErrorCode != 0 && len(next) > 0:
			f.Fail("a share consumer lost its acks: %+v", p)
		case p.ErrorCode != 0:
			failed(&proto.Error{Code: proto.CodeNotLeader, Text: fmt.Sprint("share fetch error ", p.ErrorCode),
				Leader: &proto.LeaderHint{NodeID: uint32(p.CurrentLeader.LeaderID), LeaderEpoch: p.CurrentLeader.LeaderEpoch}})
		case len(next) > 0:
			f.After(shareJobTime, func() { c.fetch(k, epoch+1, next, failed) })
		default:
			c.fetch(k, epoch+1, nil, failed)
		}
	})
}

const slowLeaseMs = 2500

// slowShareSession is a session of the group "slow", whose jobs have a single attempt.
type slowShareSession struct {
	*flow
	conn  *client.KafkaConn
	epoch int32
}

func (s *plannedScene) openSlowSession(n *world.Node) *slowShareSession {
	c, conns := &slowShareSession{flow: s.flows[0]}, client.KafkaConns{}
	s.wait("a connection", func() bool { c.conn = conns.To(s.Admin.ConnTo(n)); return c.conn != nil })
	return c
}

// holdJobs returns a session that has received jobs, and the acks for them.
func (s *plannedScene) holdJobs() (*slowShareSession, []shareAck) {
	s.join("slow")
	s.call(s.Nodes[0], &proto.AlterQueueRequest{Group: "slow", Set: []proto.TopicConfig{{Key: "queue.max.deliveries", Value: "1"}}})
	s.callKafka(s.Nodes[0], &kmsg.IncrementalAlterConfigsRequest{Version: 1,
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
			ResourceName: "slow", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.record.lock.duration.ms", Value: new(fmt.Sprint(slowLeaseMs))}}}}})
	c := s.openSlowSession(s.replicas()[0])
	acks := acceptAll(c.fetch(nil))
	if len(acks) == 0 {
		s.t.Fatal("the share consumer got no jobs")
	}
	return c, acks
}

func (c *slowShareSession) fetch(acks []shareAck) kmsg.ShareFetchResponseTopicPartition {
	var response *kmsg.ShareFetchResponse
	c.conn.Send(c.shareFetch("slow", c.epoch, acks), func(m kmsg.Response) { response, _ = m.(*kmsg.ShareFetchResponse) })
	c.wait("a response", func() bool { return response != nil })
	c.epoch++
	return response.Topics[0].Partitions[0]
}

// expectFirstJob checks whether the leader's oldest available job is at an offset. Any job must be on its first attempt.
func (s *plannedScene) expectFirstJob(offset int64, available bool) {
	s.t.Helper()
	got := s.openSlowSession(s.replicas()[0]).fetch(nil).AcquiredRecords
	if len(got) == 0 || got[0].DeliveryCount != 1 || (got[0].FirstOffset == offset) != available {
		s.t.Errorf("got %+v; want first attempts, and offset %d among them: %v", got, offset, available)
	}
}

func TestPlannedTransferForwardsALateShareAck(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		c, acks := s.holdJobs()
		s.transfer(s.replicas()[1])
		s.Sleep(1200e6) // longer than a worker has to claim its leases
		if p := c.fetch(nil); p.ErrorCode != 0 {
			t.Fatalf("a consumer that has jobs got error %d, and would discard its acks", p.ErrorCode)
		}
		p := c.fetch(acks)
		if p.AcknowledgeErrorCode != 0 || p.ErrorCode != client.KafkaNotLeader || p.CurrentLeader.LeaderID != int32(s.replicas()[0].ID) {
			t.Fatalf("got %+v, want a successful ack and a redirect", p)
		}
		s.expectFirstJob(acks[0].FirstOffset, false)
	})
}

func TestPlannedTransferReleasesTheJobsOfAShareConsumerThatLeaves(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		c, acks := s.holdJobs()
		s.transfer(s.replicas()[1])
		c.conn.Wire.HangUp(false)
		s.Sleep(int64(plannedDelayMax))
		s.expectFirstJob(acks[0].FirstOffset, true)
	})
}

func TestPlannedTransferCostsNoAttemptIfAShareConsumerDiscardsItsAcks(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		_, acks := s.holdJobs()
		s.transfer(s.replicas()[1])
		s.Sleep(slowLeaseMs * 1e6)
		s.expectFirstJob(acks[0].FirstOffset, true)
	})
}

func TestPlannedRestartCostsAShareConsumerNoAttempt(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		_, acks := s.holdJobs()
		s.restart(s.replicas()[0])
		s.expectFirstJob(acks[0].FirstOffset, true)
	})
}

func TestPlannedStopWaitsForAShareConsumersAcks(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		c, acks := s.holdJobs()
		old := s.replicas()[0]
		old.KeptDown = true
		old.HandOver()
		s.Sleep(1400e6) // longer than a worker has to claim its leases
		if old.State != world.NodeUp {
			t.Fatal("the node stopped while a share consumer was running its jobs")
		}
		s.expectFirstJob(acks[0].FirstOffset, false)
		if p := c.fetch(acks); p.AcknowledgeErrorCode != 0 {
			t.Fatalf("got %+v, want a successful ack", p)
		}
		if s.Sleep(700e6); old.State == world.NodeUp {
			t.Error("the node is still waiting after the last ack")
		}
		s.wait("the node to stop", func() bool { return old.State == world.NodeDown })
		s.start(old)
		s.Sleep(slowLeaseMs * 1e6)
		s.expectFirstJob(acks[0].FirstOffset, false)
	})
}

func TestPlannedStopWaitsForAcksOnlyWithinTheShutdownTimeout(t *testing.T) {
	runPlannedScene(t, 1, func(s *plannedScene) {
		s.holdJobs()
		old := s.replicas()[0]
		old.Config.Broker.ShutdownTimeout = 1500 * time.Millisecond
		old.HandOver()
		if s.Sleep(900e6); old.State != world.NodeUp {
			t.Error("the node did not wait for two thirds of the timeout")
		}
		old.KeptDown = true
		if s.Sleep(200e6); old.State == world.NodeUp {
			t.Error("the node is still waiting after two thirds of the timeout")
		}
	})
}
