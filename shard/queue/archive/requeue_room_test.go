package archive_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// A requeue that reports a full topic and no jobs gives its caller no reason to run the workers.
func TestARequeueThatFillsTheTopicReportsItsJobsDespiteAMove(t *testing.T) {
	const jobs = 40
	for turns, responded := 1, false; !responded; turns++ {
		n := shardtest.New(t, 2)
		id := n.Create("jobs", 1, "retention.ms", "10s").Partitions[0].ID
		shardtest.ProduceN(n, id, jobs, 1, 50_000)
		w := queuetest.FailJobs(n, id, 0, jobs, offsetsIn(0, jobs)...)
		passSlowly(n, time.Minute)
		queuetest.AlterTopic(n, "retention.bytes", "1MiB")
		n.AllowMoves()
		r := sendRequeue(w, 0, jobs)
		for range turns {
			responded = !n.Turn()
		}
		owner := n.Owner(id)
		owner.MovePartition(id, 1-owner.Options.Shard, func(bool) {})
		for range 300 {
			n.Turn()
			n.ConfirmPauses()
			n.Clock.Advance(time.Millisecond)
		}
		responses := slices.DeleteFunc(n.Responses(), func(a mail.Response) bool { return a.ID != r.ID })
		var result proto.SettledResult
		if body, ok := responses[0].Body.(*proto.SettleResponse); ok {
			result = body.Ranges[0]
		} else { // the reactor sends the request to the new shard
			result = queuetest.TryRequeue(w, 0, jobs)
		}
		requeued := n.Owner(id).Parts(id).Replica.LogEndOffset() - jobs
		if result.Error.Code != proto.CodeStorageFull || requeued == 0 || core.Offset(result.Settled) != requeued {
			t.Fatalf("a move after turn %d: got %+v, want %d jobs and a full topic", turns, result, requeued)
		}
	}
}

// archivedLargeJob returns a queue with retention.bytes=1MiB and one archived job of 600 KB.
func archivedLargeJob(t *testing.T) (*shardtest.Node, core.PartitionID, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB")
	shardtest.ProduceN(n, id, 1, 1, 600_000)
	w := queuetest.FailJobs(n, id, 0, 1, 0)
	passSlowly(n, 10*time.Second)
	if archiveOf(n) == nil {
		t.Fatal("the job was not archived")
	}
	return n, id, w
}

func TestARequeueNamesTheDeadJobThatItWouldDelete(t *testing.T) {
	n, id, w := archivedLargeJob(t)
	queuetest.AlterTopic(n, "retention.unfinished", "delete")
	shardtest.ProduceN(n, id, 6, 1, 50_000)
	queuetest.FailJobs(n, id, 1, 7, 1)
	if r := queuetest.TryRequeue(w, 0, 1); !strings.Contains(r.Error.Text, "discard the dead job at offset 1 ") {
		t.Errorf("got %+v, want the advice to end job 1, because no worker can make room", r)
	}
	queuetest.EndDead(w, proto.SettlementDiscard, 1, 2, 1)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, 1, 1)
}
