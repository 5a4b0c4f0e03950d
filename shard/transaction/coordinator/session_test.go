package coordinator_test

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// reconnect closes the SDK's connection and opens another.
func (w *world) reconnect() {
	w.machine().Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.connection})
	w.RunUntilIdle()
	w.connection.Serial++
}

func TestClosingAConnectionAbortsItsTransaction(t *testing.T) {
	w := newWorld(t, sdkID)
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.reconnect()
	if d, _ := mail.ParseDecisions(w.markers[0].Body); d[0].Commit || d[0].Gap {
		t.Errorf("the marker is %+v, want an abort without a gap", d)
	}
	if err := w.expect(w.end(true), proto.CodeTransactionAborted).Err; !strings.Contains(err.Text, "connection") {
		t.Errorf("the error does not give the reason: %v", err)
	}
	if n := w.machine().ConnectionCount(); n != 0 {
		t.Errorf("the shard still has state for %d connections", n)
	}
}

func TestALateWriteCannotOpenATransactionAfterTheConnectionClosed(t *testing.T) {
	w := newWorld(t, sdkID)
	w.reconnect()
	w.join(mail.JoinFenced, w.run(w.a, 1))
	w.expect(w.end(true), proto.CodeTransactionAborted)
}

func TestARetriedCommitLearnsItsOutcomeOnANewConnection(t *testing.T) {
	w := newWorld(t, sdkID)
	w.join(mail.JoinGranted, w.run(w.a, 1))
	commit := w.end(true)
	w.ok(commit)
	w.reconnect()
	w.crash()
	w.producer = w.ok(commit).Producer
	w.join(mail.JoinGranted, w.run(w.a, 2))

	// The retry has handed the ID to the new connection.
	w.reconnect()
	w.expectState(proto.TransactionStateAborted)
	w.expect(commit, proto.CodeUnknownTransaction) // never TRANSACTION_ABORTED
}

func TestOnlyTheLastConnectionOwnsAnID(t *testing.T) {
	w := newWorld(t, sdkID)
	first := w.connection
	w.connection.Slot++
	w.producer = w.ok(w.end(true)).Producer
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.connection = first
	w.reconnect()
	w.expectState(proto.TransactionStateOpen)
}

func TestAnSDKGetsTheDefaultTimeoutAndNoChallenge(t *testing.T) {
	w := newWorld(t, sdkID)
	w.join(mail.JoinGranted, w.run(w.a, 1))
	again := initialize(2)
	again.Timeout = 0
	w.ok(again)
	if ms := w.describe().TimeoutMs; ms != 10_000 {
		t.Errorf("the timeout is %d ms, want 10,000", ms)
	}
	w.expect(w.end(true), proto.CodeTransactionAborted)
}
