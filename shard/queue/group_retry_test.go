package queue_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// newSubscriber creates the topic "jobs" with five jobs, and the possible dead-letter topics "shared" and
// "own". It returns a worker that has not leased anything.
func newSubscriber(t *testing.T, settings ...string) (*shardtest.Node, *shardtest.Worker) {
	n := shardtest.New(t, 2)
	n.Create("shared", 1)
	n.Create("own", 1)
	id := n.Create("jobs", 1, settings...).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 5, 10)
	return n, n.Worker(id, 1)
}

// wantDeadLetters checks the original offset, attempts and reason of each message in a topic.
func wantDeadLetters(n *shardtest.Node, topic string, want ...string) {
	n.T.Helper()
	var got []string
	for _, r := range n.ReadAll(n.View.TopicByName(topic).Partitions[0].ID) {
		p, _ := deadletter.ParseProvenance(r.Headers)
		got = append(got, fmt.Sprint(p.Offset, " ", p.Attempts, " ", p.Reason))
	}
	if !slices.Equal(got, want) {
		n.T.Fatalf("topic %s has the dead letters %q, want %q", topic, got, want)
	}
}

func rejectJob(w *shardtest.Worker, offset int64) {
	w.N.T.Helper()
	w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, offset, offset+1))
	w.Wait(time.Second)
}

func TestAGroupOverridesTheAttemptsAndBackoffOfItsTopic(t *testing.T) {
	n, w := newSubscriber(t, "queue.max.deliveries", "1", "queue.backoff.ms", "1h",
		"queue.backoff.jitter.percent", "100", "dead.letter.topic", "shared")
	alter(n, "queue.max.deliveries=3", "queue.backoff.ms=10s,0s", "queue.backoff.jitter.percent=0", "dead.letter.topic=own")
	w.Lease(0)
	w.Credit(5)
	w.Ack(1, 1, 5)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	queuetest.WantOffsets(t, "too early", append(w.Credit(5), w.Wait(9900*time.Millisecond)...))
	shardtest.WantRecords(t, "after the group's backoff", w.Wait(200*time.Millisecond), shardtest.Records(2, 0, 1))
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 2, 0, 1))
	shardtest.WantRecords(t, "without a backoff", w.NewDeliveries(), shardtest.Records(3, 0, 1))
	shardtest.WantRecords(t, "marked as the last attempt", w.Last, shardtest.Records(3, 0, 1))
	w.Wait(31 * time.Second)
	wantDeadLetters(n, "own", "0 3 timed-out")
	wantDeadLetters(n, "shared")
}

func TestAGroupsJitterSpreadsTheTopicsBackoff(t *testing.T) {
	n, w := newSubscriber(t, "queue.backoff.ms", "10s")
	alter(n, "queue.backoff.jitter.percent=100")
	w.Lease(0)
	w.Credit(5)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 5))
	w.Credit(5)
	if early, late := w.Wait(10100*time.Millisecond), w.Wait(10*time.Second); len(early) == 5 || len(early)+len(late) != 5 {
		t.Errorf("%d jobs came after 10s and %d by 20s, want five that are spread out", len(early), len(late))
	}
}

func TestAGroupsDeadLetterTopicCanBeChangedRemovedAndReset(t *testing.T) {
	n, w := newSubscriber(t, "dead.letter.topic", "shared")
	w.Lease(0)
	w.Credit(5)
	for offset, target := range []string{"own", "", core.FollowTopic} {
		alter(n, "dead.letter.topic="+target)
		results, err := w.TrySettle(shardtest.Outcome(proto.SettlementReject, 1, int64(offset), int64(offset)+1))
		if err != nil || (results[0].Dead == 1) != (target == "") {
			t.Fatalf("with %q, got %+v and %v; want a dead job only without a topic", target, results, err)
		}
		w.Wait(time.Second)
	}
	wantDeadLetters(n, "own", "0 1 rejected")
	wantDeadLetters(n, "shared", "2 1 rejected")
}

// A new view doesn't wake a shard, so a request can be the first thing that the shard sees afterward.
func TestAnOutcomeFollowsAChangeThatTheShardHasNotSeen(t *testing.T) {
	if shardtest.Clustered() {
		t.Skip("a cluster node has its own copy of the view")
	}
	n, w := newSubscriber(t)
	before := n.View
	alter(n, "dead.letter.topic=own")
	after := n.View
	n.View = before
	w.Lease(0)
	w.Credit(5)
	n.View = after
	rejectJob(w, 0)
	wantDeadLetters(n, "own", "0 1 rejected")
}

func TestAGroupsAttemptLimitAppliesToJobsThatAreRetrying(t *testing.T) {
	n, w := newSubscriber(t, "queue.backoff.ms", "10s", "dead.letter.topic", "shared")
	w.Lease(0)
	w.Credit(5)
	w.Ack(1, 1, 5)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	alter(n, "queue.max.deliveries=1", "dead.letter.topic=own")
	w.Credit(5)
	queuetest.WantOffsets(t, "over the new limit", w.Wait(11*time.Second))
	wantDeadLetters(n, "own", "0 1 attempts-used-up")
}

func TestAJobThatCannotBeDeadLetteredMovesToTheGroupsNewTopic(t *testing.T) {
	n, w := newSubscriber(t, "dead.letter.topic", "shared")
	n.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterTopicRequest{Name: "shared",
		Set: []proto.TopicConfig{{Key: "mirror", Value: "true"}}}})
	w.Lease(0)
	w.Credit(5)
	w.Ack(1, 1, 5)
	rejectJob(w, 0)
	for range 10 { // until the writer's backoff is long
		w.Wait(31 * time.Second)
	}
	if d := w.Describe(); d.Dying != 1 {
		t.Fatalf("want a job that waits for the read-only topic, got %+v", d)
	}
	alter(n, "dead.letter.topic=own")
	w.Wait(100 * time.Millisecond)
	wantDeadLetters(n, "own", "0 1 rejected")
}

func TestAGroupsPolicyAppliesFromTheStartAfterAPowerLoss(t *testing.T) {
	for cut := range 12 {
		n, w := newSubscriber(t)
		alter(n, "dead.letter.topic=own", "queue.backoff.ms=1m")
		w.Lease(0)
		w.Credit(5)
		w.Ack(1, 2, 5)
		r := w.Request(mail.RequestSettle)
		r.Body = &mail.Settle{Group: "g", Member: w.Name,
			Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementReject, 1, 0, 1)}}
		n.Send(&r)
		for range cut {
			n.Turn()
		}
		shardtest.PowerLoss(n)
		w.Lease(-1)
		queuetest.WantOffsets(t, "before the group's backoff", append(w.Credit(5), w.Wait(30*time.Second)...))
		got := w.Wait(31 * time.Second)
		if len(got) == 2 { // the rejection was not durable
			w.MustSettle(shardtest.Outcome(proto.SettlementReject, 2, 0, 1))
			w.Wait(time.Second)
		}
		wantDeadLetters(n, "own", fmt.Sprint("0 ", len(got), " rejected"))
	}
}

func TestAGroupDoesNotDeadLetterIntoTheTopicThatItConsumes(t *testing.T) {
	n, w := newSubscriber(t)
	alter(n, "dead.letter.topic=jobs")
	w.Lease(0)
	w.Credit(10)
	rejectJob(w, 0)
	if d := w.Describe(); d.Dead != 1 || d.HighWatermark != 5 {
		t.Errorf("want one dead job and no new message, got %+v", d)
	}
}

// The group sends its failures to "own", and that topic sends them back.
func TestALoopOfDeadLetterTopicsEnds(t *testing.T) {
	n := shardtest.New(t, 1)
	jobs := n.Create("jobs", 1).Partitions[0].ID
	own := n.Create("own", 1, "dead.letter.topic", "jobs").Partitions[0].ID
	shardtest.ProduceN(n, jobs, 1, 1, 10)
	alter(n, "dead.letter.topic=own")
	workers := []*shardtest.Worker{n.Worker(jobs, 1), n.Worker(own, 2)}
	failures := 0
	for ; failures < 50; failures++ {
		w := workers[failures%2]
		w.Lease(0)
		got := w.Credit(1)
		if len(got) == 0 {
			break
		}
		rejectJob(w, got[0].Offset)
		w.Disconnect()
	}
	// The first move back is not counted, and only the group's own setting stops the job.
	if d := workers[0].Describe(); failures != deadletter.HopsMax+3 || d.Dead != 1 {
		t.Errorf("the job failed %d times, want %d and then a dead job: %+v", failures, deadletter.HopsMax+3, d)
	}
}
