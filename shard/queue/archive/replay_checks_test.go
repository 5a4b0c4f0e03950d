package archive_test

import (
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

// replayer writes to the topic "jobs" in transactions, as the SDKs do when they replay dead letters.
type replayer struct {
	n       *shardtest.Node
	id      core.PartitionID
	tx      *shardtest.TransactionalProducer
	headers []proto.Header
	checks  mail.Replay
	failed  int64 // the timestamp of the jobs
}

func newReplayer(n *shardtest.Node, id core.PartitionID) *replayer {
	return &replayer{n: n, id: id, tx: n.NewTransactionalProducer("replay"), failed: n.Clock.Wall / 1e6,
		headers: []proto.Header{{Key: []byte(proto.HeaderGroup), Value: []byte("g")}}}
}

// request returns a PRODUCE with one message for each KEY=VALUE.
func (r *replayer) request(values string) mail.Request {
	var b proto.BatchBuilder
	b.UseAttributes()
	for pair := range strings.FieldsSeq(values) {
		key, value, _ := strings.Cut(pair, "=")
		if err := b.Append(&proto.Record{Timestamp: r.failed, Key: []byte(key), Value: []byte(value), Headers: r.headers}); err != nil {
			r.n.T.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		r.n.T.Fatal(err)
	}
	request := r.tx.BatchRequest(r.id, batch)
	request.Body.(*mail.Transaction).Replay = r.checks
	return request
}

// replay sends batches in one transaction.
func (r *replayer) replay(batches ...string) *proto.Error {
	for _, values := range batches {
		if err := r.n.One(r.request(values)).Err; err != nil {
			r.tx = r.n.NewTransactionalProducer("replay") // this aborts the transaction
			return err
		}
	}
	r.tx.Commit()
	return nil
}

// want replays batches. The text is a part of the expected rejection, or empty if there must be none.
func (r *replayer) want(text string, batches ...string) {
	r.n.T.Helper()
	err := r.replay(batches...)
	if (err == nil) != (text == "") || err != nil && (err.Code != proto.CodeInvalidRequest || !strings.Contains(err.Text, text)) {
		r.n.T.Fatalf("replaying %.20q: got the error %v, want %q", batches, err, text)
	}
}

var largeValue = "k=" + strings.Repeat("x", 50_000)

// queueWithWaitingJobs returns a queue of 1 MiB, whose group has no workers and can lose jobs.
func queueWithWaitingJobs(t *testing.T, jobs int) *replayer {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB", "retention.unfinished", "delete")
	queuetest.FailJobs(n, id, 0, 0)
	shardtest.ProduceN(n, id, jobs, 1, 50_000)
	return newReplayer(n, id)
}

// fill replays large jobs until one is rejected, and returns how many were accepted.
func (r *replayer) fill() (accepted int) {
	for ; accepted < 60; accepted++ {
		if err := r.replay(largeValue); err != nil {
			if err.Code != proto.CodeInvalidRequest || err.Limit != 1<<20 {
				r.n.T.Fatalf("got %+v, want an error that clients don't retry, with the limit", err)
			}
			break
		}
	}
	return accepted
}

func TestAReplayStopsBeforeRetentionWouldDeleteJobs(t *testing.T) {
	r := queueWithWaitingJobs(t, 5)
	accepted := r.fill()
	if passSlowly(r.n, 2*time.Minute); r.n.Alerts[port.LossOfJobs] > 0 || accepted < 7 || accepted > 10 {
		t.Fatalf("%d jobs were replayed and %d deleted, want the queue to be three quarters full", accepted, r.n.Alerts[port.LossOfJobs])
	}
	queuetest.FailJobs(r.n, r.id, 0, int64(5+accepted))
	r.want("", largeValue)
}

func TestReplaysUseHalfOfTheRoomInANearlyFullQueue(t *testing.T) {
	if accepted := queueWithWaitingJobs(t, 15).fill(); accepted < 1 || accepted > 2 {
		t.Errorf("%d jobs were replayed, want them to leave half of the 300 KB for producers", accepted)
	}
}

func TestAnAbandonedGroupDoesNotBlockAReplay(t *testing.T) {
	r := queueWithWaitingJobs(t, 0)
	other := r.n.Worker(r.id, 2)
	other.Group = "abandoned"
	other.Lease(0)
	other.Disconnect()
	for next := int64(0); r.n.Alerts[port.LossOfJobs] == 0; next += 4 {
		if next > 1000 {
			t.Fatal("retention has deleted none of the abandoned group's jobs")
		}
		shardtest.ProduceN(r.n, r.id, 4, 1, 50_000)
		queuetest.FailJobs(r.n, r.id, next, next+4)
		passSlowly(r.n, time.Minute)
	}
	r.want("", largeValue)
}

func TestOnlyUnforcedReplaysAreChecked(t *testing.T) {
	r := queueWithWaitingJobs(t, 21)
	r.want("retention.bytes", largeValue)
	r.checks = mail.Replay{Marked: true, Force: true}
	r.want("", largeValue)
	r.checks, r.headers = mail.Replay{}, append(r.headers, proto.Header{Key: []byte(proto.HeaderTopic), Value: []byte("t")})
	r.want("", largeValue) // a dead letter
	r.headers = nil
	r.want("", largeValue)
	r.checks.Marked = true
	r.want("retention.bytes", largeValue)
}

func TestAStoredReplayIsAcknowledgedAgainInAFullQueue(t *testing.T) {
	r := queueWithWaitingJobs(t, 1)
	first := r.n.One(r.request(largeValue))
	shardtest.ProduceN(r.n, r.id, 21, 1, 50_000)
	retry := r.request(largeValue)
	proto.Batch(retry.Slab.Bytes[retry.Start:retry.Start+retry.Bytes]).SetProducer(int64(r.tx.Producer.ID), r.tx.Producer.Epoch, 0)
	if second := r.n.One(retry); first.Err != nil || second.Err != nil || second.Offset != first.Offset {
		t.Errorf("got %+v and then %+v, want the same offset", first, second)
	}
}

func TestAReplayDoesNotReplaceANewerValue(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	r := newReplayer(n, id)
	n.One(valuesRequest(n, id, "a=1 b=1 c=1 a=2 c"))
	queuetest.FailJobs(n, id, 0, 5)
	r.want("newer value at offset 3", "b=1 a=1")
	r.want("newer value at offset 4", "c=1")
	r.want("", "b=1")
	r.want("", "d=1 d=2", "d=3")
	r.failed++
	r.want("unfinished job at offset 8", "d=4")
	queuetest.FailJobs(n, id, 5, 9)
	r.want("", "d=4")
	r.failed--
	r.want("newer value at offset 9", "d=3")
	r.checks.KeysFrom = 4
	r.want("newer value at offset 4", "c=1")
	r.want("", "a=1")
}

func TestAReplayDoesNotReplaceAnotherGroupsJob(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	r := newReplayer(n, id)
	queuetest.FailJobs(n, id, 0, 0)
	n.One(valuesRequest(n, id, "a=1"))
	r.headers[0].Value = []byte("other")
	r.want(`group "g" has finished`, "a=1")
	queuetest.FailJobs(n, id, 0, 1)
	r.want("", "a=1")
}

type seesOnly string

func (s seesOnly) SeesGroup(name string) bool { return name == string(s) }

func TestAReplayDoesNotReplaceAHiddenGroupsJob(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	r := newReplayer(n, id)
	n.One(valuesRequest(n, id, "dead=1 done=1 waiting=1"))
	queuetest.FailJobs(n, id, 0, 2, 0)
	r.headers[0].Value = []byte("other")
	r.checks = mail.Replay{Marked: true, KeysFrom: 3, Groups: seesOnly("other")}
	r.want("unfinished job at offset 0", "dead=1")
	r.want("a group that you may not see", "waiting=1")
	r.want("", "done=2") // the client has decided which value is newer
	queuetest.FailJobs(n, id, 2, 3)
	r.want("", "waiting=1")
}

// Only the client knows that a job is from an earlier round of the same replay.
func TestAReplayMayReplaceTheJobsThatItsClientHasChecked(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	r := newReplayer(n, id)
	queuetest.FailJobs(n, id, 0, 0)
	r.want("", "a=1")
	r.checks = mail.Replay{Marked: true, KeysFrom: 1, Groups: seesOnly("other")}
	r.want("", "a=2")
	r.checks, r.headers = mail.Replay{Marked: true, KeysFrom: 2, Groups: seesOnly("g")}, nil
	r.want("", "a=3")
}

func TestAReplayNoticesAValueThatArrivesInAnyTurn(t *testing.T) {
	outcomes := map[bool]bool{}
	for arrival := range 12 {
		n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
		n.One(valuesRequest(n, id, "a=1"))
		r := newReplayer(n, id)
		request := r.request("a=1")
		n.Send(&request)
		var result *mail.Response
		for turn := 0; turn <= arrival || result == nil; turn++ {
			if turn == 100 {
				t.Fatal("a producer that writes in every turn has blocked the replay")
			}
			values := "other=1"
			if turn == arrival {
				values = "a=2"
			}
			n.Send(new(valuesRequest(n, id, values)))
			n.Turn()
			for _, response := range n.Responses() {
				if response.ID == request.ID {
					result = &response
				}
			}
		}
		n.RunUntilIdle()
		n.Responses()
		if outcomes[result.Err == nil] = true; result.Err == nil {
			r.tx.Commit()
		}
		if got := valuesFrom(n, id, 1); strings.Index(got, "a=1") > strings.Index(got, "a=2") {
			t.Fatalf("turn %d: the log has %q, want a=2 as the last value of a", arrival, got)
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("the outcomes are %v, want the value to arrive both before and after the replay", outcomes)
	}
}

func TestAReplayThatCannotBeCheckedInTimeIsRejected(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	shardtest.ProduceN(n, id, 40, 1, 500_000)
	r := newReplayer(n, id)
	r.want("", "a=1") // the shard now knows the producer
	n.Send(new(r.request("b=1")))
	var responses []mail.Response
	for turn := 0; turn < 100 && len(responses) == 0; turn++ {
		n.Clock.Advance(time.Second)
		n.Turn()
		responses = n.Responses()
	}
	if len(responses) != 1 || responses[0].Err == nil || !strings.Contains(responses[0].Err.Text, "too large to check") {
		t.Errorf("got %+v, want a rejection that clients don't retry", responses)
	}
}

func TestAReplayFailsIfItsPartitionStopsDuringTheCheck(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "cleanup.policy", "compact")
	shardtest.ProduceN(n, id, 10, 1, 500_000)
	r := newReplayer(n, id)
	r.want("", "a=1")
	n.Send(new(r.request("b=1")))
	n.Turn()
	n.Drop(id)
	n.RunUntilIdle()
	if responses := n.Responses(); len(responses) != 1 || responses[0].Err == nil {
		t.Errorf("got %+v, want one error", responses)
	}
}

func TestAPartitionDoesNotMoveWhileItChecksAReplay(t *testing.T) {
	n := shardtest.New(t, 2)
	id := n.Create("jobs", 1, "cleanup.policy", "compact").Partitions[0].ID
	shardtest.ProduceN(n, id, 10, 1, 500_000)
	n.AllowMoves()
	r, other := newReplayer(n, id), 1-n.Owner(id).Options.Shard
	r.want("", "a=1")
	n.Send(new(r.request("b=1")))
	n.Turn()
	if n.MovePartition(id, other) {
		t.Fatal("the move began while the partition held a batch")
	}
	if responses := n.Responses(); len(responses) != 1 || responses[0].Err != nil {
		t.Fatalf("got %+v, want the batch to be stored", responses)
	}
	if r.tx.Commit(); !n.MovePartition(id, other) {
		t.Error("the partition did not move after the check")
	}
}
