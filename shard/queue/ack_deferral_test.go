package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// busyWorker returns a waiting worker that has jobs 0 and 1, and credit for one more.
func busyWorker(t *testing.T, groupSettings ...string) (*shardtest.Node, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0)
	if len(groupSettings) > 0 {
		n.Groups() // the coordinator enforces the limits
		n.One(n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindQueue, MemberID: "m",
			SessionTimeoutMs: 300_000, RebalanceTimeoutMs: 300_000, Topics: []string{"jobs"}}))
		alter(n, groupSettings...)
	}
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(3)
	sendJobs(w, "ab")
	queuetest.WantOffsets(t, "the jobs", w.Wait(4*limit.WarmUp), 0, 1)
	return n, w
}

// sendDeferrable sends a deferrable outcome for the first attempt of a job, and runs no turn.
func sendDeferrable(w *shardtest.Worker, outcome proto.Settlement, offset int64) {
	r := w.Request(mail.RequestSettle)
	r.ID, r.Body = 6, &mail.Settle{Group: "g", Member: w.Name, Deferrable: true,
		Ranges: []proto.SettledRange{shardtest.Outcome(outcome, 1, offset, offset+1)}}
	w.N.Send(&r)
}

func TestADeferredAckTakesOneSharedCommit(t *testing.T) {
	for name, event := range map[string]func(w, neighbor *shardtest.Worker){
		"the next job":               func(w, _ *shardtest.Worker) { sendJobs(w, ".") },
		"a message in another topic": func(_, neighbor *shardtest.Worker) { sendJobs(neighbor, ".") },
		"an awaited ack":             func(w, _ *shardtest.Worker) { sendAck(w, 1) },
		"the worker stops leasing":   func(w, _ *shardtest.Worker) { w.N.Send(new(w.Request(mail.RequestUnlease))) },
	} {
		t.Run(name, func(t *testing.T) {
			n, w := busyWorker(t)
			neighbor := n.Worker(n.Create("events", 1).Partitions[0].ID, 2)
			before := commits(n)
			sendDeferrable(w, proto.SettlementAck, 0)
			wantAckConfirmed(w, false)
			event(w, neighbor)
			wantAckConfirmed(w, true)
			wantCommits(n, before, 1)
		})
	}
}

func TestDeferredAcksAreDurableByTheFirstOnesDeadline(t *testing.T) {
	n, w := busyWorker(t)
	sendDeferrable(w, proto.SettlementAck, 0)
	wantAckConfirmed(w, false)
	n.Clock.Advance(port.DeferralMax - 1)
	sendDeferrable(w, proto.SettlementAck, 1)
	wantAckConfirmed(w, false)
	if park := n.Machines[0].ParkTimeout(int64(time.Second)); park != 1 {
		t.Fatalf("the shard would park for %d ns, want 1", park)
	}
	n.Clock.Advance(1)
	wantAckConfirmed(w, true)
	shardtest.PowerLoss(n)
	w.WantState(2, 2, 0, 0, 0, 0)
}

func TestOutcomesThatAreNeverDeferred(t *testing.T) {
	for _, setting := range []string{"order=key", "max.in.flight=10", "key.max.in.flight=1"} {
		t.Run(setting, func(t *testing.T) {
			_, w := busyWorker(t, setting)
			sendDeferrable(w, proto.SettlementAck, 0)
			wantAckConfirmed(w, true)
		})
	}
	t.Run("a nack", func(t *testing.T) {
		_, w := busyWorker(t)
		sendDeferrable(w, proto.SettlementNack, 0)
		wantAckConfirmed(w, true)
	})
	t.Run("with a backlog", func(t *testing.T) {
		_, w := busyWorker(t)
		sendJobs(w, "...")
		w.RunUntilIdle()
		sendDeferrable(w, proto.SettlementAck, 0)
		wantAckConfirmed(w, true)
	})
	t.Run("during a move", func(t *testing.T) {
		n, w := busyWorker(t)
		n.Machines[0].Parts(w.ID).Draining = true
		sendDeferrable(w, proto.SettlementAck, 0)
		wantAckConfirmed(w, true)
	})
}
