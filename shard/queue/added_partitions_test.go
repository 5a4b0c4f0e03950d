package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestRetentionWaitsInAPartitionThatWasAddedWithoutWorkers(t *testing.T) {
	n := shardtest.New(t, 2)
	w := n.Worker(n.Create("jobs", 1, "retention.ms", "1m").Partitions[0].ID, 1)
	w.Lease(0)
	w.Disconnect()
	if a := n.Admin(&proto.AlterTopicRequest{Name: "jobs", Partitions: 3}); a.Err != nil {
		t.Fatal(a.Err)
	}
	added := n.View.TopicByName("jobs").Partitions[1:]
	for _, p := range added {
		shardtest.ProduceN(n, p.ID, 1, 5, 10)
	}
	queuetest.Pass(n, 10*time.Second) // in a cluster, the new partitions first need a leader
	shardtest.PowerLoss(n)
	queuetest.Pass(n, 5*time.Minute)
	for i, p := range added {
		w := n.Worker(p.ID, uint32(i+2))
		w.Lease(5) // a worker that would start a new group at the end
		shardtest.WantRecords(t, "past the retention", w.Credit(5), shardtest.Records(1, 0, 5))
	}
}

func TestAGroupStartsInAnAddedPartitionAfterACrash(t *testing.T) {
	n := shardtest.New(t, 1)
	first := n.Create("jobs", 2, "retention.ms", "1m").Partitions[0].ID
	w := n.Worker(first, 1)
	w.Lease(0)
	w.Disconnect()
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageStartQueue }
	if a := n.Admin(&proto.AlterTopicRequest{Name: "jobs", Partitions: 3}); a.Err != nil {
		t.Fatal(a.Err)
	}
	partitions := n.View.TopicByName("jobs").Partitions
	queuetest.Pass(n, 10*time.Second)
	for _, p := range partitions[1:] {
		shardtest.ProduceN(n, p.ID, 1, 5, 10)
	}
	n.Intercept = nil
	shardtest.PowerLoss(n)
	queuetest.Pass(n, 5*time.Minute)
	queuetest.WantLogStart(n, partitions[2].ID, "the added partition", 0)
	if older := partitions[1].ID; n.Owner(older).Parts(older).Queue != nil {
		t.Error("the group was started in a partition in which its workers choose the offset")
	}
}

func TestRetentionWaitsForTheFirstWorkerOfAQueue(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "retention.ms", "1m", "retention.unfinished", "reject-producers")
	queuetest.Pass(n, 5*time.Minute)
	reported := func() bool {
		return slices.ContainsFunc(n.Owner(id).Snapshot().Partitions, func(p shard.PartitionSnapshot) bool { return p.AwaitsWorkers })
	}
	w, before := n.Worker(id, 1), reported()
	if w.Lease(0); !before || reported() {
		t.Errorf("the missing group is reported: %v before the first worker and %v after, want only before", before, reported())
	}
	shardtest.WantRecords(t, "past the retention", w.Credit(5), shardtest.Records(1, 0, 5))
	w.Ack(1, 0, 5)
	queuetest.Pass(n, 5*time.Minute)
	queuetest.WantLogStart(n, id, "after the last ack", 5)
}
