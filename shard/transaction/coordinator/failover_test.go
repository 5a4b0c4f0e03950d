package coordinator_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// pass lets time pass in steps, so that timers can start one another.
func (w *world) pass(d time.Duration) {
	for ; d > 0; d -= 100 * time.Millisecond {
		w.wait(100 * time.Millisecond)
	}
}

func TestAFailoverDoesNotExtendTheTimeout(t *testing.T) {
	w := newWorld(t, "app")
	w.join(mail.JoinGranted, w.run(w.a, 1))
	for range 2 {
		w.wait(timeout / 3)
		w.crash()
	}
	w.wait(timeout/3 - 3*time.Second)
	w.expectState(proto.TransactionStateOpen)
	w.wait(4 * time.Second)
	w.expectState(proto.TransactionStateAborted)
}

// replaceCoordinator starts a new coordinator while the SDK stays connected, as a leader change does.
func (w *world) replaceCoordinator() {
	shardtest.SingleBrokerOnly(w.t, "a cluster of one cannot change its leader")
	large := on(w.neighbors("other", 1)[0], initialize(2))
	large.Client = strings.Repeat("x", 255)
	w.LoseWrite(w.home, slices.Repeat([]mail.Request{*w.request(large)}, 3000)...) // too much for the journal
}

func TestAWorkerIsWatchedAfterALeaderChange(t *testing.T) {
	for _, openBefore := range []bool{true, false} {
		w := newWorld(t, sdkID)
		if openBefore {
			w.join(mail.JoinGranted, w.run(w.a, 1))
		}
		w.replaceCoordinator()
		w.join(mail.JoinGranted, w.run(w.a, 1))
		w.pass(15 * time.Second)
		w.expectState(proto.TransactionStateOpen)
		w.reconnect()
		w.pass(7 * time.Second)
		w.expectState(proto.TransactionStateAborted)
		if m := w.machine(); m.ConnectionCount() != 0 || m.PendingRPCs() != 0 {
			t.Errorf("%d connections and %d RPCs are left", m.ConnectionCount(), m.PendingRPCs())
		}
	}
}

func TestAfterACrashAnSDKHasSecondsToCommit(t *testing.T) {
	for wait, want := range map[time.Duration]proto.Code{4 * time.Second: proto.CodeNone,
		7 * time.Second: proto.CodeTransactionAborted} {
		w := newWorld(t, sdkID)
		w.join(mail.JoinGranted, w.run(w.a, 1))
		w.crash()
		w.pass(wait)
		w.expect(w.end(true), want)
	}
}

func TestACommitAbortsIfOneOfItsTopicsWasDeleted(t *testing.T) {
	for _, id := range []string{"app", sdkID} {
		w := newWorld(t, id)
		doomed := w.Create("doomed", 1).Partitions[0].ID
		w.join(mail.JoinGranted, w.run(w.a, 1), w.run(doomed, 1))
		if a := w.Admin(&proto.DeleteTopicRequest{Name: "doomed"}); a.Err != nil {
			t.Fatal(a.Err)
		}
		w.expect(w.end(true), proto.CodeTransactionAborted)
		if d, _ := mail.ParseDecisions(w.markers[0].Body); d[0].Commit {
			t.Errorf("%s: the marker is %+v, want an abort", id, d)
		}
		w.crash()
		if retry := w.result(w.One(*w.request(w.end(true)))); retry.Err == nil {
			t.Errorf("%s: the retry of the commit has succeeded", id)
		}
		w.ok(w.end(false))
	}
}

func TestAFormerCoordinatorBrieflyListsItsTransactions(t *testing.T) {
	w := newWorld(t, "app")
	if !shardtest.Clustered() {
		t.Skip("only a cluster can depose a leader")
	}
	w.join(mail.JoinGranted, w.run(w.a, 1))
	expect := func(when string, want int) {
		t.Helper()
		if got := w.ok(command{Op: mail.TransactionList, OpenOnly: true, Moved: true}).Transactions; len(got) != want {
			t.Errorf("%s, the list is %+v, want %d open transactions", when, got, want)
		}
	}
	expect("before the shard has learned of the move", 1)
	w.Depose(w.View.TopicByName(core.TransactionsTopic), core.PartitionNumber(w.number(w.id)))
	w.RunUntilIdle()
	w.expect(command{Op: mail.TransactionList}, proto.CodeNotLeader)
	expect("after the move", 1)
	w.pass(2100 * time.Millisecond)
	expect("after two seconds", 0)
}
