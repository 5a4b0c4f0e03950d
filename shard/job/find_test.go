package job_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

// find follows a lookup in group g of topic jobs to its end, and returns the number of requests.
func find(n *shardtest.Node, request proto.FindJobRequest) (job proto.JobStatus, requests int) {
	n.T.Helper()
	request.Group = "g"
	for topic := "jobs"; ; {
		a := n.One(mail.Request{Kind: mail.RequestFindJob, LeaderEpoch: -1, Body: &request,
			Partition: n.View.TopicByName(topic).Partitions[request.Partition].ID})
		if requests++; a.Err != nil || requests > 100 {
			n.T.Fatalf("request %d, to topic %s: %v", requests, topic, a.Err)
		}
		response := a.Body.(*proto.FindJobResponse)
		if response.NextTopic == "" {
			return response.Job, requests
		}
		topic, request.Partition, request.Cursor = response.NextTopic, response.NextPartition, response.Cursor
	}
}

// wantJobs checks the state, attempts, error and stack trace of the jobs from offset 0 on.
func wantJobs(n *shardtest.Node, want ...string) {
	n.T.Helper()
	for offset := range want {
		j, _ := find(n, proto.FindJobRequest{Offset: int64(offset)})
		if got := fmt.Sprintf("%v %d %s/%s", j.State, j.Attempts, j.Reason, j.Stack); got != want[offset] {
			n.T.Errorf("job %d is %q, want %q", offset, got, want[offset])
		}
	}
}

func failure(outcome proto.Settlement, offset int64, reason string) proto.SettledRange {
	r := shardtest.Outcome(outcome, 1, offset, offset+1)
	r.Reason = reason + proto.StackTraceSeparator + "main.go:7"
	return r
}

func newWorker(n *shardtest.Node, partition int) *shardtest.Worker {
	w := n.Worker(n.View.TopicByName("jobs").Partitions[partition].ID, uint32(partition+1))
	w.Lease(0)
	return w
}

func TestEveryStateByOffset(t *testing.T) {
	for _, dead := range []string{"", "dead"} {
		n := shardtest.New(t, 2)
		n.Create("dead", 2)
		id := n.Create("jobs", 1, "dead.letter.topic", dead, "queue.backoff.ms", "1h").Partitions[0].ID
		shardtest.ProduceN(n, id, 1, 5, 10)
		w := newWorker(n, 0)
		w.Credit(4)
		w.MustSettle(shardtest.Outcome(proto.SettlementAck, 1, 0, 1),
			failure(proto.SettlementReject, 1, "no address"), failure(proto.SettlementNack, 2, "503"))
		w.Wait(time.Second)
		wantJobs(n, "done 0 /", "dead 1 no address/main.go:7", "retrying 1 503/main.go:7", "in_flight 1 /",
			"ready 0 /", "unknown 0 /")
		if j, _ := find(n, proto.FindJobRequest{Offset: 1}); j.DeadLetterTopic != dead {
			t.Errorf("got %+v, want a dead letter in %q", j, dead)
		}
		if j, _ := find(n, proto.FindJobRequest{Offset: 3, LeaseOnly: true}); j.MemberID != w.Name {
			t.Errorf("got %+v, want the lease of %s", j, w.Name)
		}
		if _, requests := find(n, proto.FindJobRequest{LeaseOnly: true}); requests != 1 {
			t.Errorf("checking a lease takes %d requests, want 1", requests)
		}
		if b := w.Describe().Blockers; len(b) == 0 || b[0].Reason != "503" && b[0].Reason != "no address" {
			t.Errorf("got %+v, want a reason without its stack trace", b)
		}
		if dead != "" {
			n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 2})
			wantJobs(n, "deleted 0 /", "dead 1 no address/main.go:7")
		}
	}
}

// The HTTP API relies on this for a repeated ack.
func TestAJobIsDoneOnlyOnceItsAckIsDurable(t *testing.T) {
	for _, durability := range []string{"sync", "batch", "none"} {
		n := shardtest.New(t, 1)
		shardtest.ProduceN(n, n.Create("jobs", 1, "durability", durability).Partitions[0].ID, 1, 2, 10)
		w := newWorker(n, 0)
		w.Credit(2)
		n.Held = true
		ack := w.Request(mail.RequestSettle)
		ack.ID, ack.Body = 5, &mail.Settle{Group: w.Group, Member: w.Name,
			Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
		if responses := n.Ask(ack); len(responses) > 0 {
			t.Fatalf("%s: got %+v before the fsync", durability, responses)
		}
		if j, _ := find(n, proto.FindJobRequest{}); j.State != proto.JobStateInFlight || j.UntilMs != -1 || j.MemberID != "" {
			t.Errorf("%s: got %+v before the fsync, want a job in flight without a lease", durability, j)
		}
		if j, _ := find(n, proto.FindJobRequest{Offset: 1}); j.UntilMs < 0 || j.MemberID != w.Name {
			t.Errorf("%s: got %+v for the other job, want the lease of %s", durability, j, w.Name)
		}
		n.Held = false
		w.RunUntilIdle()
		wantJobs(n, "done 0 /", "in_flight 1 /")
	}
}

func TestAnUrgentJobIsDoneWhileOlderOnesAreReady(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1, "queue.priorities", "2", "queue.window.max", "2").Partitions[0].ID
	w := newWorker(n, 0)
	w.Credit(1) // the group starts with both priority levels
	w.Disconnect()
	n.ProduceAttributes(id, proto.Attributes{}, proto.Attributes{}, proto.Attributes{},
		proto.Attributes{Priority: 1}, proto.Attributes{Priority: 1})
	w = n.Worker(id, 2)
	w.Lease(-1)
	shardtest.WantRecords(t, "the first delivery", w.Credit(1), shardtest.Records(1, 3, 4))
	w.Ack(1, 3, 4)
	wantJobs(n, "ready 0 /", "ready 0 /", "ready 0 /", "done 0 /", "ready 0 /")
}

func TestALargeDeadLetterTopicIsSearchedInPieces(t *testing.T) {
	n := shardtest.New(t, 1)
	shardtest.ProduceN(n, n.Create("dead", 1).Partitions[0].ID, 30, 1, 50_000)
	shardtest.ProduceN(n, n.Create("jobs", 1, "dead.letter.topic", "dead").Partitions[0].ID, 1, 1, 10)
	w := newWorker(n, 0)
	w.Credit(1)
	w.MustSettle(failure(proto.SettlementReject, 0, "no"))
	w.Wait(time.Second)
	if j, requests := find(n, proto.FindJobRequest{}); j.DeadLetterOffset != 30 || requests < 4 {
		t.Errorf("got %+v after %d requests, want dead letter 30 after at least 4", j, requests)
	}
}

func TestAnIDIsKnownWhileScheduledAndWithinTheWindow(t *testing.T) {
	n := shardtest.New(t, 2)
	topic := n.Create("jobs", 3, "dedup.window.ms", "1m")
	want := func(id string, state proto.JobState) proto.JobStatus {
		t.Helper()
		j, _ := find(n, proto.FindJobRequest{ID: []byte(id), Partition: 2})
		if j.State != state {
			t.Fatalf("job %s is %+v, want %v", id, j, state)
		}
		return j
	}
	for p := range topic.Partitions {
		newWorker(n, p).Disconnect()
	}
	n.ProduceAttributes(topic.Partitions[1].ID, proto.Attributes{ID: []byte("a")},
		proto.Attributes{ID: []byte("b")})
	if j := want("b", proto.JobStateReady); j.Partition != 1 || j.Offset != 1 {
		t.Errorf("got %+v, want partition 1 and offset 1", j)
	}
	want("later", proto.JobStateUnknown)

	scheduled, due := proto.ScheduleTopic("jobs"), n.Clock.Wall/1e6+time.Hour.Milliseconds()
	n.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.MetadataRequest{Names: []string{scheduled}}})
	n.Clock.Advance(time.Second)
	n.RunUntilIdle()
	n.ProduceAttributes(n.View.TopicByName(scheduled).Partitions[0].ID, proto.Attributes{DeliverAt: due - 1},
		proto.Attributes{ID: []byte("later"), DeliverAt: due})
	if j := want("later", proto.JobStateScheduled); j.UntilMs != due {
		t.Errorf("got %+v, want it due at %d", j, due)
	}
	want("never", proto.JobStateUnknown)
	for _, d := range []time.Duration{time.Hour, time.Second} {
		n.Clock.Advance(d)
		n.RunUntilIdle()
	}
	want("later", proto.JobStateReady)
	want("b", proto.JobStateUnknown)
}

func TestInvalidCursors(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	for _, committedOffset := range [][]byte{{0}, append([]byte{1}, make([]byte, 120)...), append([]byte{9}, make([]byte, 120)...)} {
		a := n.One(mail.Request{Kind: mail.RequestFindJob, Partition: id, LeaderEpoch: -1,
			Body: &proto.FindJobRequest{Group: "g", Cursor: committedOffset}})
		if a.Err == nil || a.Err.Code != proto.CodeInvalidRequest {
			t.Errorf("cursor %x: got %v, want INVALID_REQUEST", committedOffset, a.Err)
		}
	}
}

func TestAJobIsDoneOnlyIfItCannotHaveFailed(t *testing.T) {
	t.Run("by default", func(t *testing.T) { testOutcomesAfterFailures(t, "16", 29) })
	t.Run("with a higher limit", func(t *testing.T) { testOutcomesAfterFailures(t, "60", 119) })
}

// testOutcomesAfterFailures expects the acked jobs among the last ones to be known as done.
func testOutcomesAfterFailures(t *testing.T, failuresMax string, last int64) {
	const jobs, deleted = 120, 60 // every other job fails
	n := shardtest.New(t, 1)
	dead := n.Create("dead", 1).Partitions[0].ID
	shardtest.ProduceN(n, n.Create("jobs", 1, "dead.letter.topic", "dead", "queue.failures.max", failuresMax).Partitions[0].ID,
		1, jobs, 10)
	w := newWorker(n, 0)
	w.Credit(jobs)
	for offset := int64(0); offset < jobs; offset += 2 {
		w.MustSettle(failure(proto.SettlementReject, offset, "no"), shardtest.Outcome(proto.SettlementAck, 1, offset+1, offset+2))
	}
	w.Wait(time.Second)
	want := func(from, to int64, state proto.JobState) {
		t.Helper()
		for offset := from; offset < to; offset += 2 {
			if j, _ := find(n, proto.FindJobRequest{Offset: offset}); j.State != state {
				t.Fatalf("job %d is %v, want %v", offset, j.State, state)
			}
		}
	}
	want(1, jobs, proto.JobStateDone)
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: dead, LeaderEpoch: -1, Offset: deleted / 2})
	n.Stop()
	n.Restart(n.Disks[0].Dir.FS)
	want(0, deleted, proto.JobStateOutcomeUnknown)
	want(deleted, jobs, proto.JobStateDead)
	want(jobs-last, jobs, proto.JobStateDone)
}

// A restore from a backup resets the group in the same way.
func TestSkippedAndDiscardedJobsAreNotDone(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 4, 10)
	w := newWorker(n, 0)
	w.Credit(2)
	w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, 2))
	w.MustSettle(shardtest.Outcome(proto.SettlementDiscard, 0, 0, 1), shardtest.Outcome(proto.SettlementRequeue, 0, 1, 2))
	w.Credit(1)
	w.Ack(1, 1, 2)
	wantJobs(n, "outcome_unknown 0 /", "done 0 /")
	w.Disconnect()
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 3})
	wantJobs(n, "outcome_unknown 0 /", "outcome_unknown 0 /", "outcome_unknown 0 /", "ready 0 /")
}

func TestAckedJobsAreDoneDespiteFailuresBeforeAReset(t *testing.T) {
	const jobs = 60
	for _, dead := range []string{"", "dead"} {
		n := shardtest.New(t, 1)
		n.Create("dead", 1)
		id := n.Create("jobs", 1, "dead.letter.topic", dead).Partitions[0].ID
		shardtest.ProduceN(n, id, 1, jobs, 10)
		w := newWorker(n, 0)
		w.Credit(jobs)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, jobs))
		w.Wait(5 * time.Second)
		w.Disconnect()
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 1})
		w = newWorker(n, 0)
		w.Credit(jobs)
		var want []string
		for offset := int64(0); offset < jobs; offset += 2 {
			w.MustSettle(failure(proto.SettlementReject, offset, "no"), shardtest.Outcome(proto.SettlementAck, 1, offset+1, offset+2))
			want = append(want, "dead 1 no/main.go:7", "done 0 /")
		}
		w.Wait(time.Second)
		wantJobs(n, want...)
	}
}

// A dead letter can be stored twice if its topic gains partitions during a failover.
func TestADuplicateDeadLetterDoesNotMakeAFailedJobDone(t *testing.T) {
	const jobs = 120
	n := shardtest.New(t, 1)
	dead := n.Create("dead", 2).Partitions
	shardtest.ProduceN(n, n.Create("jobs", 1, "dead.letter.topic", "dead").Partitions[0].ID, 1, jobs, 10)
	w := newWorker(n, 0)
	w.Credit(jobs)
	for offset := int64(0); offset < jobs; offset += 2 {
		w.MustSettle(failure(proto.SettlementReject, offset, "no"), shardtest.Outcome(proto.SettlementAck, 1, offset+1, offset+2))
	}
	w.Wait(time.Second)
	var duplicate proto.BatchBuilder
	if err := duplicate.Append(&n.ReadAll(dead[0].ID)[1]); err != nil {
		t.Fatal(err)
	}
	batch, err := duplicate.Build()
	if err != nil {
		t.Fatal(err)
	}
	if response := n.One(n.ProduceBatch(dead[1].ID, batch)); response.Err != nil {
		t.Fatal(response.Err)
	}
	n.One(mail.Request{Kind: mail.RequestTrim, Partition: dead[0].ID, LeaderEpoch: -1, Offset: 1})
	wantJobs(n, "outcome_unknown 0 /")
}

const skipped = "outcome_unknown 0 the message does not match the group's filter, may have been skipped by an earlier filter, or was replayed for another group/"

func TestLookupKnowsWhichFilterScannedAMessage(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1).Partitions[0].ID
	w := newWorker(n, 0)
	w.Disconnect()
	var want []string
	for i, filter := range []string{"key=other", "key=#", "key=other", "", "key=other"} {
		n.Admin(&proto.AlterQueueRequest{Group: "g", Set: []proto.TopicConfig{{Key: "filter", Value: filter}}})
		shardtest.ProduceN(n, id, 1, 1, 10)
		if want = append(want, skipped); filter != "key=other" {
			w.Lease(-1)
			w.Credit(1)
			w.Ack(1, int64(i), int64(i)+1)
			w.Disconnect()
			want[i] = "done 0 /"
		}
		wantJobs(n, want...)
	}
	shardtest.PowerLoss(n)
	wantJobs(n, want...)
}

func TestMessageOutsideTheFilterIsNeitherReadyNorDone(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1).Partitions[0].ID
	n.Ask(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterQueueRequest{Group: "g",
		Set: []proto.TopicConfig{{Key: "filter", Value: "header.type=refund"}}}})
	newWorker(n, 0)
	shardtest.ProduceN(n, id, 1, 1, 10)
	wantJobs(n, skipped)
}

// A worker goroutine that read the group's current filter would race with the shard.
func TestLookupUsesTheFilterThatItStartedWith(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1).Partitions[0].ID
	setFilter := func(filter string) {
		n.Admin(&proto.AlterQueueRequest{Group: "g", Set: []proto.TopicConfig{{Key: "filter", Value: filter}}})
	}
	setFilter("header.type=refund")
	newWorker(n, 0)
	shardtest.ProduceN(n, id, 1, 1, 10)
	n.Workers[0].Held = true
	n.Ask(mail.Request{Kind: mail.RequestFindJob, LeaderEpoch: -1, Partition: id, Body: &proto.FindJobRequest{Group: "g"}})
	setFilter("key=#")
	n.Workers[0].Held = false
	n.RunUntilIdle()
	if job := n.Responses()[0].Body.(*proto.FindJobResponse).Job; job.State != proto.JobStateOutcomeUnknown {
		t.Fatalf("the skipped message is %v, want outcome_unknown", job.State)
	}
}

func TestAnArchivedJobIsStillDead(t *testing.T) {
	n := shardtest.New(t, 2)
	shardtest.ProduceN(n, n.Create("jobs", 1, "retention.ms", "1m").Partitions[0].ID, 1, 3, 10)
	w := newWorker(n, 0)
	w.Credit(3)
	w.MustSettle(failure(proto.SettlementReject, 0, "no address"), shardtest.Outcome(proto.SettlementAck, 1, 1, 2),
		failure(proto.SettlementReject, 2, "no name"))
	for range 5 {
		w.Wait(time.Minute)
	}
	wantJobs(n, "dead 1 no address/main.go:7", "deleted 0 /", "dead 1 no name/main.go:7")
}
