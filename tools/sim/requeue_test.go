package main

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func (s *workerScene) settleFirstJob(member string, attempt uint32, outcome proto.Settlement) proto.Message {
	return &proto.SettleRequest{Group: "g", MemberID: member, TopicID: s.topic.ID,
		Ranges: []proto.SettledRange{{NextOffset: 1, Attempt: attempt, Outcome: outcome}}}
}

// archiveFirstJob adds a job that fails, and waits until it has moved to the archive.
func (s *workerScene) archiveFirstJob() {
	leader := s.replicas()[0]
	s.call(leader, s.job())
	s.wantDelivered("0/1")
	s.call(leader, s.settleFirstJob("m", 1, proto.SettlementReject))
	s.call(leader, &proto.AlterTopicRequest{Name: s.topic.Name, Set: []proto.TopicConfig{{Key: "retention.ms", Value: "1s"}}, AllowDataLoss: true})
	s.Sleep(5e9)
}

// The leader is cut off at each stage of a requeue.
func TestAFailoverLeavesAJobEitherListedOrRequeued(t *testing.T) {
	requeued := map[int64]bool{}
	for delay := int64(0); delay <= 100e6; delay += 10e6 {
		t.Run(fmt.Sprint(delay/1e6, "ms"), func(t *testing.T) {
			withWorkerScene(t, func(s *workerScene) {
				s.archiveFirstJob()
				leader := s.replicas()[0]
				s.Network.DelayMax = 20e6
				s.Admin.ConnTo(leader).Request(s.settleFirstJob("", 0, proto.SettlementRequeue), func(proto.Message, *proto.Error) {})
				s.Sleep(delay)
				s.isolate(leader)
				s.wait("a new leader", func() bool { return s.replicas()[0] != leader })
				s.Sleep(2e9)

				q := s.call(s.replicas()[0], &proto.DescribeQueueRequest{Group: "g",
					Items: []proto.TopicPartition{{TopicID: s.topic.ID}}}).(*proto.DescribeQueueResponse).Items[0]
				copies := q.HighWatermark - 1
				if requeued[copies] = true; q.Error.Failed() || copies+int64(q.Dead) != 1 {
					t.Errorf("the new leader has %+v, want either a dead job or its copy", q)
				}
			})
		})
	}
	if !requeued[0] || !requeued[1] {
		t.Errorf("the numbers of requeued jobs are %v, want a failover before and after the requeue", requeued)
	}
}
