package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// crashWith has a worker crash while it holds the first jobs.
func crashWith(t *testing.T, w *shardtest.Worker, jobs int64) {
	w.Lease(0)
	shardtest.WantRecords(t, "before the crash", w.Credit(uint32(jobs)), shardtest.Records(1, 0, jobs))
	w.Disconnect()
}

func TestLastAttemptAfterACrashRunsAlone(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 5, append(settings, "queue.max.deliveries", "2")...)
		crashWith(t, n.Worker(id, 1), 3)
		w := n.Worker(id, 2)
		w.Lease(-1)
		queuetest.WantOffsets(t, "the first suspect", w.Credit(10), 0)
		w.Ack(2, 0, 1)
		queuetest.WantOffsets(t, "the second suspect", w.Wait(100*time.Millisecond), 1)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 2, 1, 2))
		queuetest.WantOffsets(t, "the third suspect", w.Wait(100*time.Millisecond), 2)
		other := n.Worker(id, 3)
		other.Lease(-1)
		queuetest.WantOffsets(t, "another worker continues, with the nacked job's extra attempt", other.Credit(10), 1, 3, 4)
	})
}

func TestLastAttemptRunsAloneAfterABrokerRestart(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 5, append(settings, "queue.max.deliveries", "2")...)
		crashWith(t, n.Worker(id, 1), 3)
		shardtest.PowerLoss(n)
		w := n.Worker(id, 2)
		w.Lease(-1)
		w.Wait(2 * time.Second)
		queuetest.WantOffsets(t, "the first suspect", w.Credit(10), 0)
	})
}

// With unlimited attempts, a poison job would otherwise take its neighbors down forever.
func TestJobsRunAloneAfterTwoCrashes(t *testing.T) {
	for _, attempts := range []string{"10", "unlimited"} {
		n, id := shardtest.NewQueue(t, 5, "queue.max.deliveries", attempts)
		crashWith(t, n.Worker(id, 1), 2)
		w := n.Worker(id, 2)
		w.Lease(-1)
		queuetest.WantOffsets(t, "after one crash", w.Credit(3), 0, 1, 2)
		w.Disconnect()
		w = n.Worker(id, 3)
		w.Lease(-1)
		queuetest.WantOffsets(t, "the poison job", w.Credit(10), 0)
		w.Disconnect()
		w = n.Worker(id, 4)
		w.Lease(-1)
		queuetest.WantOffsets(t, "ordinary jobs go first", w.Credit(10), 2, 3, 4)
		w.Ack(2, 2, 3)
		w.Ack(1, 3, 5)
		queuetest.WantOffsets(t, "then the other suspect", w.Wait(time.Second), 1)
		w.MustSettle(shardtest.Outcome(proto.SettlementNack, 3, 1, 2))
		if got, d := w.Wait(20*time.Second), w.Describe(); len(got) != 2 || d.Suspects != 1 {
			t.Fatalf("got %v and %d suspects, want both jobs, of which the nacked one is no suspect", got, d.Suspects)
		}
	}
}

func TestACrashStillCountsAfterARestartOrAMove(t *testing.T) {
	for _, move := range []bool{false, true} {
		n := shardtest.New(t, 2)
		id := n.Create("jobs", 1, "queue.max.deliveries", "10").Partitions[0].ID
		shardtest.ProduceN(n, id, 1, 5, 10)
		first := n.Worker(id, 1)
		crashWith(t, first, 2)
		first.Wait(time.Second)
		if !move {
			shardtest.PowerLoss(n)
		} else if n.AllowMoves(); !n.MovePartition(id, 1-n.Owner(id).Options.Shard) {
			t.Fatal("the partition has not moved")
		}
		w := n.Worker(id, 2)
		w.Lease(-1)
		w.Wait(2 * time.Second)
		queuetest.WantOffsets(t, "after one crash", w.Credit(3), 0, 1, 2)
		w.Disconnect()
		if d := n.Worker(id, 3).Describe(); d.Suspects != 2 {
			t.Errorf("move %t: got %d suspects, want the two jobs that were in both crashes", move, d.Suspects)
		}
	}
}

// The log still shows the disconnect, although the worker has returned with its jobs.
func TestAReconnectIsNoCrashAfterAMove(t *testing.T) {
	for _, move := range []bool{false, true} {
		n := shardtest.New(t, 2)
		id := n.Create("jobs", 1, "queue.max.deliveries", "10").Partitions[0].ID
		shardtest.ProduceN(n, id, 1, 2, 10)
		crashWith(t, n.Worker(id, 1), 2)
		w := n.Worker(id, 1)
		w.Lease(-1)
		w.MustSettle(shardtest.Outcome(proto.SettlementExtend, 1, 0, 2))
		if n.AllowMoves(); move && !n.MovePartition(id, 1-n.Owner(id).Options.Shard) {
			t.Fatal("the partition has not moved")
		}
		w.WantState(0, 2, 0, 2, 0, 0)
		w.Disconnect()
		if d := n.Worker(id, 2).Describe(); d.Leased != 0 || d.Suspects != 0 {
			t.Errorf("move %t: got %d leased jobs and %d suspects, want none after a single crash", move, d.Leased, d.Suspects)
		}
	}
}

func TestLastAttemptsInTwoPartitionsDoNotShareAWorker(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("jobs", 2, "queue.max.deliveries", "2").Partitions
	for _, p := range partitions {
		shardtest.ProduceN(n, p.ID, 1, 1, 10)
		crashWith(t, n.Worker(p.ID, 1), 1)
	}
	w := n.Worker(partitions[1].ID, 2)
	w.Lease(-1)
	w.ID = partitions[0].ID
	w.Lease(-1)
	queuetest.WantOffsets(t, "one of the two", append(w.Credit(10), w.Wait(time.Second)...), 0)
	for _, p := range partitions {
		if w.ID = p.ID; w.Describe().Leased == 1 {
			break
		}
	}
	w.Ack(2, 0, 1)
	queuetest.WantOffsets(t, "the other", w.Wait(time.Second), 0)
}

// crashedOnTwoShards returns a worker for each of two shards. On each shard, a job has crashed with an
// earlier worker and has one attempt left.
func crashedOnTwoShards(t *testing.T, coordinatorUp bool) *team {
	m := &team{Node: shardtest.New(t, 2)}
	m.Intercept = func(r *mail.Message) bool { return r.Kind == mail.MessageIsolate && !coordinatorUp }
	m.Groups()
	partitions := m.Create("jobs", 2, "queue.max.deliveries", "2", "queue.ack.timeout.ms", "10s").Partitions
	m.One(m.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue,
		MemberID: "m", SessionTimeoutMs: 300_000, RebalanceTimeoutMs: 300_000, Topics: []string{"jobs"}}))
	if m.Owner(partitions[0].ID) == m.Owner(partitions[1].ID) {
		t.Fatal("the partitions are on the same shard")
	}
	for i, p := range partitions {
		shardtest.ProduceN(m.Node, p.ID, 1, 1, 10)
		crashWith(t, m.Worker(p.ID, 1), 1)
		w := m.Worker(p.ID, uint32(i+2))
		w.Lease(-1)
		m.workers = append(m.workers, w)
	}
	return m
}

func TestLastAttemptsOnTwoShardsTakeTurns(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		m := crashedOnTwoShards(t, true)
		first, second := m.workers[0], m.workers[1]
		queuetest.WantOffsets(t, "the first turn", first.Credit(1), 0)
		second.Credit(1)
		m.pass(5 * time.Second)
		queuetest.WantOffsets(t, "during the first turn", second.NewDeliveries())
		if second.Describe().Leased != 0 {
			t.Fatal("both jobs are running")
		}
		if crashes {
			first.Disconnect()
		} else {
			first.Ack(2, 0, 1)
		}
		m.pass(200 * time.Millisecond)
		queuetest.WantOffsets(t, "the second turn", second.NewDeliveries(), 0)
	}
}

func TestALastAttemptWaitsForTheCoordinatorForOneLeaseTimeout(t *testing.T) {
	m := crashedOnTwoShards(t, false)
	w := m.workers[0]
	m.Send(new(m.ProduceRequest(w.ID, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})))
	w.RunUntilIdle()
	queuetest.WantOffsets(t, "other jobs continue", w.Credit(5), 1)
	w.Ack(1, 1, 2)
	queuetest.WantOffsets(t, "while it waits", w.Wait(9*time.Second))
	queuetest.WantOffsets(t, "after the timeout", w.Wait(2*time.Second), 0)
}

// A busy worker is drained for a last attempt, but a slow job delays that only by a second.
func TestWorkerIsDrainedForALastAttempt(t *testing.T) {
	for _, slow := range []bool{false, true} {
		n, id := shardtest.NewQueue(t, 5, "queue.max.deliveries", "2", "queue.ack.timeout.ms", "10s")
		crashed, w := n.Worker(id, 1), n.Worker(id, 2)
		crashed.Lease(0)
		crashed.Credit(1)
		w.Lease(-1)
		queuetest.WantOffsets(t, "the busy worker", w.Credit(1), 1)
		crashed.Disconnect()
		extend := shardtest.Outcome(proto.SettlementExtend, 1, 1, 2)
		extend.DelayMs = 3600_000
		w.MustSettle(extend)
		queuetest.WantOffsets(t, "while it drains", append(w.Credit(10), w.Wait(500*time.Millisecond)...))
		if slow {
			queuetest.WantOffsets(t, "after the quiet period", w.Wait(time.Second), 0, 2, 3, 4)
			continue
		}
		w.Ack(1, 1, 2)
		queuetest.WantOffsets(t, "the last attempt", w.Wait(100*time.Millisecond), 0)
		w.Ack(2, 0, 1)
		queuetest.WantOffsets(t, "the rest", w.Wait(time.Second), 2, 3, 4)
	}
}

// The suspects fill the window, and are more than a scanner reads ahead.
func TestSuspectsDoNotHoldBackOtherJobs(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		const suspects = 1100
		n, id := shardtest.NewQueue(t, suspects+5, append(settings, "queue.max.deliveries", "2",
			"queue.ack.timeout.ms", "10s", "queue.window.max", "1100")...)
		crashWith(t, n.Worker(id, 1), suspects)
		w := n.Worker(id, 2)
		w.Lease(-1)
		queuetest.WantOffsets(t, "the first suspect", w.Credit(10), 0)
		extend := shardtest.Outcome(proto.SettlementExtend, 2, 0, 1)
		extend.DelayMs = 3600_000
		w.MustSettle(extend)
		queuetest.WantOffsets(t, "the other jobs", w.Wait(1100*time.Millisecond), suspects, suspects+1, suspects+2, suspects+3, suspects+4)
		w.Ack(1, suspects, suspects+5)
		if d := w.Describe(); d.Suspects != suspects {
			t.Errorf("got %d suspects, want %d", d.Suspects, suspects)
		}
		queuetest.WantOffsets(t, "while the first suspect runs", w.Wait(8*time.Second))
		queuetest.WantOffsets(t, "after a lease timeout", w.Wait(2*time.Second), 1)
	})
}

func TestSuspectsFollowPrioritiesAndTakeTurnsWithOtherJobs(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.max.deliveries", "2", "queue.priorities", "2")
	crashWith(t, n.Worker(id, 1), 3)
	queuetest.Produce(n, id, proto.CodecNone, "11")
	w := n.Worker(id, 2)
	w.Lease(-1)
	var order []shardtest.Delivered
	for range 7 {
		got := append(w.Credit(1), w.Wait(1500*time.Millisecond)...)
		w.MustSettle(queuetest.AckEach(got)...)
		order = append(order, got...)
	}
	queuetest.WantOffsets(t, "a worker that runs one job at a time", order, 5, 6, 0, 3, 1, 4, 2)
}

// Otherwise two shards would keep taking the worker's credit from each other.
func TestAnIsolatedWorkerAsksForNoCredit(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "queue.max.deliveries", "2")
	crashWith(t, n.Worker(id, 1), 1)
	w := n.Worker(id, 2)
	w.Lease(-1)
	queuetest.WantOffsets(t, "the last attempt", w.Credit(10), 0)
	w.More = 0
	recall := w.Request(mail.RequestLeaseRecall)
	n.Send(&recall)
	if w.Wait(500 * time.Millisecond); w.Recalled != 9 || w.More != 0 {
		t.Fatalf("the shard returned %d credit and asked for more %d times, want 9 and 0", w.Recalled, w.More)
	}
	w.Ack(2, 0, 1)
	if w.Wait(time.Second); w.More != 1 {
		t.Fatalf("after the last attempt, the shard asked for credit %d times, want 1", w.More)
	}
}
