package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAMirroredGroupImportsItsPriorityLevelsAfterAWorkerHasLeft(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10, "queue.priorities", "2")
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "true")
	w := n.Worker(id, 1)
	w.Lease(10)
	w.Disconnect()
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 10})
	w.Wait(time.Second)
	if err := n.One(mail.Request{Kind: mail.RequestCopyJobs, Partition: id, LeaderEpoch: -1,
		Body: &proto.ImportJobsRequest{Group: "g", OwnerEpoch: 2, Layout: proto.JobLayout{Levels: []int64{0, 0}}}}).Err; err != nil {
		t.Fatal(err)
	}
}

func TestAMirroredTrimThatOvertakesTheAcksLosesNoJobs(t *testing.T) {
	n, id := sevenOfTwentyAcked(t)
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "true")
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 15})
	queuetest.WantLogStart(n, id, "after the trim", 15)
	if g := queuetest.QueueMetrics(n, id); len(n.Alerts) > 0 || g.Trimmed != 0 || g.Ready != 5 {
		t.Errorf("got %+v and the alerts %v, want 5 ready jobs and no lost ones", g, n.Alerts)
	}
}

func TestAStandbyReportsLostJobsOnlyOnceItsWorkersRunJobs(t *testing.T) {
	n, id := sevenOfTwentyAcked(t)
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "true")
	w := n.Worker(id, 2)
	w.Lease(0)
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 10})
	if g := queuetest.QueueMetrics(n, id); g.Trimmed != 0 || g.Ready != 10 {
		t.Errorf("with a worker that has only joined: %+v", g)
	}
	w.Credit(1)
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 15})
	if g := queuetest.QueueMetrics(n, id); g.Trimmed == 0 {
		t.Errorf("with a worker that has a job: %+v", g)
	}
}

func TestAHeldGroupGetsNoJobsUntilThePromotion(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "true")
	queuetest.AlterTopic(n, proto.TopicConfigMirrorHeldGroups, "other,g")
	w := n.Worker(id, 1)
	for range 2 { // the first request starts the group
		shardtest.WantCode(t, w.TryLease(1, 10), proto.CodePartitionUnavailable)
	}
	if got := w.Credit(10); len(got) > 0 {
		t.Fatalf("a held group got the jobs %v", got)
	}
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "false")
	w.Lease(10)
	w.Credit(10)
	w.WantState(0, 10, 0, 10, 0, 0) // it started at the oldest job, whatever its worker asked for
}

func TestAWorkerStopsWhenAMirrorBeginsToHoldItsGroup(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10)
	queuetest.AlterTopic(n, proto.TopicConfigMirror, "true")
	w := n.Worker(id, 1)
	w.Lease(0)
	if got := w.Credit(1); len(got) == 0 {
		t.Fatal("a group that is not held got no job")
	}
	n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterTopicRequest{Name: "jobs",
		Set: []proto.TopicConfig{{Key: proto.TopicConfigMirrorHeldGroups, Value: "g"}}}})
	w.RunUntilIdle()
	if got := w.Credit(9); len(got) > 0 || len(w.Errors) != 1 || w.Errors[0].Code != proto.CodePartitionUnavailable {
		t.Errorf("a held group got the jobs %v and the errors %v, want only PARTITION_UNAVAILABLE", got, w.Errors)
	}
}
