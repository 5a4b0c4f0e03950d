package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func offsetsIn(base, next int64) (offsets []int64) {
	for o := base; o < next; o++ {
		offsets = append(offsets, o)
	}
	return offsets
}

func TestARequeueStopsBeforeRetentionWouldDeleteJobs(t *testing.T) {
	for _, policy := range []string{"keep", "reject-producers"} {
		const jobs = 80
		n, id := shardtest.NewQueue(t, 0, "retention.ms", "10s", "retention.unfinished", policy)
		shardtest.ProduceN(n, id, jobs, 1, 50_000)
		w := queuetest.FailJobs(n, id, 0, jobs, offsetsIn(0, jobs)...)
		passSlowly(n, 2*time.Minute)
		queuetest.AlterTopic(n, "retention.bytes", "1MiB")
		for done := int64(0); done < jobs; {
			r := queuetest.TryRequeue(w, 0, jobs)
			next := done + int64(r.Settled)
			if passSlowly(n, 2*time.Minute); n.Alerts[port.LossOfJobs] > 0 {
				t.Fatalf("%s: retention has deleted %d jobs", policy, n.Alerts[port.LossOfJobs])
			}
			if next < jobs && (r.Settled < 10 || r.Error.Code != proto.CodeStorageFull || r.Error.Limit != 1<<20) {
				t.Fatalf("%s: got %+v, want at least 10 jobs and then a full queue", policy, r)
			}
			queuetest.FailJobs(n, id, jobs+done, jobs+next)
			if d := w.Describe(); d.Ready != 0 || int64(d.Dead) != jobs-next || next < jobs && d.Blockers[0].Offset != next {
				t.Fatalf("%s: got %+v, want the jobs from %d on to be dead", policy, d, next)
			}
			done = next
		}
	}
}

// valuesRequest produces one message for each KEY=VALUE. A key without a value is a tombstone.
func valuesRequest(n *shardtest.Node, id core.PartitionID, values string) mail.Request {
	var b proto.BatchBuilder
	b.Reset(proto.CodecZstd)
	for pair := range strings.FieldsSeq(values) {
		key, value, hasValue := strings.Cut(pair, "=")
		r := proto.Record{Timestamp: n.Clock.Wall / 1e6, Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		if err := b.Append(&r); err != nil {
			n.T.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		n.T.Fatal(err)
	}
	return n.ProduceBatch(id, batch)
}

// archivedValues returns a compacted topic whose messages are all dead jobs in the archive.
func archivedValues(t *testing.T, values string) (*shardtest.Node, core.PartitionID, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m", "cleanup.policy", "compact,delete")
	jobs := int64(len(strings.Fields(values)))
	n.One(valuesRequest(n, id, values))
	w := queuetest.FailJobs(n, id, 0, jobs, offsetsIn(0, jobs)...)
	passSlowly(n, 3*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", core.Offset(jobs))
	return n, id, w
}

// valuesFrom returns the messages from an offset on, in the form that valuesRequest takes.
func valuesFrom(n *shardtest.Node, id core.PartitionID, from core.Offset) string {
	var values []string
	batches := n.One(n.FetchRequest(id, from)).Batches
	for _, r := range shardtest.RecordsIn(n.T, batches) {
		values = append(values, fmt.Sprintf("%s=%s", r.Key, r.Value))
	}
	n.ReturnBatches(id, batches)
	return strings.Join(values, " ")
}

func TestARequeueDoesNotReplaceANewerValue(t *testing.T) {
	n, id, w := archivedValues(t, "a=1 b=1 c=1 d=1 d=2")
	n.One(valuesRequest(n, id, "a=2"))
	shardtest.ProduceN(n, id, 10, 1, 100_000)
	n.One(valuesRequest(n, id, "c"))
	queuetest.FailJobs(n, id, 5, 17)
	r := queuetest.TryRequeue(w, 0, 5)
	if got := valuesFrom(n, id, 17); got != "b=1 d=1 d=2" || r.Settled != 3 || r.Error.Code != proto.CodeInvalidRequest ||
		!strings.Contains(r.Error.Text, "skipped 2 ") {
		t.Errorf("requeued %q with the result %+v, want a and c to be skipped", got, r)
	}
	wantDead(w, 0, 2)
}

func TestARequeueDoesNotReplaceAJobThatWasRequeuedBefore(t *testing.T) {
	n, id, w := archivedValues(t, "a=1 a=2 a=2")
	queuetest.EndDead(w, proto.SettlementRequeue, 1, 2, 1)
	if r := queuetest.TryRequeue(w, 0, 3); r.Settled != 0 {
		t.Fatalf("got %+v, want the waiting job to keep the others dead", r)
	}
	queuetest.FailJobs(n, id, 3, 4)
	queuetest.TryRequeue(w, 0, 3)
	wantDead(w, 0)
}

func TestARequeueReplacesAnOlderJobDespiteItsAppendTime(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m", "cleanup.policy", "compact,delete", "message.timestamp.type", "append")
	for _, value := range []string{"a=1", "a=2", "a=3"} {
		n.One(valuesRequest(n, id, value))
		n.Clock.Advance(time.Second)
	}
	w := queuetest.FailJobs(n, id, 0, 3, 0, 1, 2)
	passSlowly(n, 3*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", 3)
	queuetest.EndDead(w, proto.SettlementRequeue, 1, 2, 1)
	queuetest.FailJobs(n, id, 3, 4)
	queuetest.TryRequeue(w, 0, 3)
	wantDead(w, 0)
}

func TestARequeueNoticesAValueThatArrivesInAnyTurn(t *testing.T) {
	outcomes := map[uint32]bool{}
	for arrival := range 8 {
		n, id, w := archivedValues(t, "a=1 b=1")
		r := w.Request(mail.RequestSettle)
		r.Body = &mail.Settle{Group: w.Group, Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementRequeue, 0, 0, 2)}}
		n.Send(&r)
		var settled uint32
		for turn := 0; turn <= arrival || settled == 0; turn++ {
			if turn == 100 {
				t.Fatal("a producer that writes in every turn has blocked the requeue")
			}
			values := "other=1"
			if turn == arrival {
				values = "a=2"
			}
			n.Send(new(valuesRequest(n, id, values)))
			n.Turn()
			for _, response := range n.Responses() {
				if body, ok := response.Body.(*proto.SettleResponse); ok {
					settled = body.Ranges[0].Settled
				}
			}
		}
		w.RunUntilIdle()
		outcomes[settled] = true
		if got := valuesFrom(n, id, 2); strings.Index(got, "a=1") > strings.Index(got, "a=2") || !strings.Contains(got, "b=1") {
			t.Fatalf("turn %d: the log has %q, want b, and a=2 as the last value of a", arrival, got)
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("the numbers of requeued jobs are %v, want the value to arrive both before and after the requeue", outcomes)
	}
}

func TestALeaderIsNotDrainedBetweenTheWritesOfARequeue(t *testing.T) {
	n, id, w := archivedValues(t, "a=1 b=1")
	p := n.Machines[0].Parts(id).Queue
	end := p.Replica.LogEndOffset()
	r := w.Request(mail.RequestSettle)
	r.Body = &mail.Settle{Group: w.Group, Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementRequeue, 0, 0, 2)}}
	n.Send(&r)
	for turn := 0; p.Replica.LogEndOffset() == end; turn++ {
		if n.Turn(); turn == 100 {
			t.Fatal("the jobs were not requeued")
		}
	}
	if p.Drained() {
		t.Error("the partition is drained while the requeued jobs are still dead")
	}
	if w.RunUntilIdle(); !p.Drained() {
		t.Error("the partition is not drained after the requeue")
	}
}

func TestAMoveBetweenShardsDoesNotInterruptARequeue(t *testing.T) {
	const jobs = 80
	n := shardtest.New(t, 2)
	id := n.Create("jobs", 1, "retention.ms", "10s").Partitions[0].ID
	shardtest.ProduceN(n, id, jobs, 1, 50_000)
	w := queuetest.FailJobs(n, id, 0, jobs, offsetsIn(0, jobs)...)
	passSlowly(n, 2*time.Minute)
	n.AllowMoves()
	owner := n.Owner(id)
	log, other := owner.Parts(id).Queue.Replica, 1-owner.Options.Shard
	end := log.LogEndOffset()
	r := w.Request(mail.RequestSettle)
	r.Body = &mail.Settle{Group: w.Group, Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementRequeue, 0, 0, jobs)}}
	n.Send(&r)
	for turn := 0; log.LogEndOffset() == end; turn++ {
		if n.Turn(); turn == 100 {
			t.Fatal("no job was requeued")
		}
	}
	if log.LogEndOffset() == end+jobs {
		t.Fatal("the requeue has only one step, so nothing can interrupt it")
	}
	owner.MovePartition(id, other, func(bool) {})
	for range 1000 {
		n.Turn()
		n.ConfirmPauses()
		n.Clock.Advance(time.Millisecond)
	}
	responses := slices.DeleteFunc(n.Responses(), func(a mail.Response) bool { return a.ID != r.ID })
	if len(responses) != 1 || responses[0].Kind != mail.ResponseSettle {
		t.Fatalf("got %+v, want the requeue's result, because a second attempt would count only the remaining jobs", responses)
	}
	if result := responses[0].Body.(*proto.SettleResponse).Ranges[0]; result.Settled != jobs {
		t.Errorf("got %+v, want %d requeued jobs", result, jobs)
	}
	if !n.MovePartition(id, other) {
		t.Error("the partition did not move after the requeue")
	}
}

func TestArchivedJobsExpireIfTheTopicDeletesUnfinishedJobs(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB")
	shardtest.ProduceN(n, id, 16, 1, 50_000)
	w := queuetest.FailJobs(n, id, 0, 16, 0, 1, 2)
	passSlowly(n, time.Minute)
	trim := func(before core.Offset) {
		n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: before})
		passSlowly(n, time.Minute)
	}
	trim(1)
	wantDead(w, 0, 1, 2)
	queuetest.AlterTopic(n, "retention.unfinished", "delete")
	passSlowly(n, time.Minute)
	wantDead(w, 1, 2)
	trim(16)
	wantDead(w)
	queuetest.WantLogStart(n, archiveOf(n).Partitions[0].ID, "the archive", 3)
}

func TestDeadJobsOutliveATopicTTL(t *testing.T) {
	for policy, want := range map[string][]int64{"keep": {1, 3}, "delete": nil} {
		n, id := shardtest.NewQueue(t, 10, "message.ttl.ms", "1m", "retention.unfinished", policy)
		w := queuetest.FailJobs(n, id, 0, 5, 1, 3)
		passSlowly(n, 5*time.Minute)
		queuetest.WantLogStart(n, id, policy, 10)
		if wantDead(w, want...); n.Alerts[port.LossOfJobs] != 0 || queuetest.QueueMetrics(n, id).Expired != 5 {
			t.Errorf("%s: got %v and %+v, want no lost jobs and 5 expired ones", policy, n.Alerts, queuetest.QueueMetrics(n, id))
		}
		if want != nil {
			queuetest.EndDead(w, proto.SettlementRequeue, 0, 5, 2)
			w.Lease(0)
			queuetest.WantOffsets(t, "after a requeue", w.Credit(2), 10, 11)
		}
	}
}
