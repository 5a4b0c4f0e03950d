package coordinator_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// flood initializes new IDs from another connection, until the older ones that can be evicted are gone.
func (w *world) flood() {
	w.machine().Options.TransactionalIDMemoryBytes = 16 << 10 * core.TransactionsPartitions
	own := w.connection
	w.connection.Slot++
	for _, id := range w.neighbors("flink-", 30) {
		w.wait(30 * time.Second)
		w.ok(on(id, initialize(9)))
	}
	w.connection = own
}

func (w *world) expectForgotten() {
	w.t.Helper()
	w.expect(command{Op: mail.TransactionDescribe}, proto.CodeUnknownTransaction)
}

func TestAFencedProducerStaysFencedAfterItsIDIsEvicted(t *testing.T) {
	w := newWorld(t, "app")
	w.ok(initialize(2))
	w.reconnect()
	w.flood()
	w.expectForgotten()
	w.crash()
	w.expect(as(w.producer, initialize(1)), proto.CodeInvalidProducerEpoch)
	w.expectForgotten()
	w.ok(initialize(3))
	w.expect(as(w.producer, initialize(1)), proto.CodeInvalidProducerEpoch)
}

func TestAConnectedProducerKeepsItsIDBeforeItsFirstTransaction(t *testing.T) {
	w := newWorld(t, "app")
	w.flood()
	w.ok(w.add(1))
}

func TestAnIDThatTimedOutOutlastsThoseThatCommitted(t *testing.T) {
	w := newWorld(t, "app")
	w.ok(w.add(1))
	w.reconnect()
	w.wait(2 * timeout)
	w.flood()
	w.expectState(proto.TransactionStateAborted)
}

// When Flink restores a checkpoint, it repeats that checkpoint's commits.
func TestARepeatedCommitSucceedsAfterItsIDIsForgotten(t *testing.T) {
	w := newWorld(t, "app")
	outcomes := map[string]bool{}
	producers := map[string]core.Producer{}
	for i, id := range w.neighbors("sink-", 20) {
		outcomes[id], producers[id] = i%3 != 0, w.ok(on(id, initialize(1))).Producer
		w.ok(on(id, as(producers[id], w.end(outcomes[id]))))
	}
	w.reconnect()
	w.wait(8 * 24 * time.Hour)
	w.crash()
	for id, committed := range outcomes {
		want, p := proto.CodeInvalidProducerEpoch, producers[id]
		if committed {
			want = proto.CodeNone
		}
		w.expect(on(id, command{Op: mail.TransactionDescribe}), proto.CodeUnknownTransaction)
		w.expect(on(id, as(p, w.endOld(2, true))), want)
		p.Epoch++
		w.expect(on(id, as(p, w.endOld(2, true))), proto.CodeInvalidProducerEpoch)
	}
}

// expire lets the ID expire, and restarts the node.
func (w *world) expire() {
	w.t.Helper()
	w.reconnect()
	w.wait(8 * 24 * time.Hour)
	w.expectForgotten()
	w.crash()
}

func TestAProducerWhoseIDHasExpiredContinuesWithANewEpoch(t *testing.T) {
	for _, timedOut := range []bool{false, true} {
		w := newWorld(t, "app")
		if w.ok(w.add(1)); timedOut {
			w.wait(2 * timeout)
		} else {
			w.ok(w.endOld(1, true))
		}
		w.expire()
		w.expect(w.add(1), proto.CodeUnknownTransaction)
		w.join(mail.JoinWrongID, w.run(w.a, 1))
		w.expect(on(w.neighbors("other", 1)[0], as(w.producer, initialize(1))), proto.CodeInvalidProducerEpoch)
		next := w.ok(as(w.producer, initialize(1))).Producer
		if retry := w.ok(as(w.producer, initialize(1))).Producer; retry != next || next.ID == w.producer.ID {
			t.Fatalf("producer %v continues as %v, and as %v after a retry; want one new ID", w.producer, next, retry)
		}
		w.producer = next
		w.ok(w.add(1))
	}
}

func TestASuccessorFencesAProducerWhoseIDHasExpired(t *testing.T) {
	w := newWorld(t, "app")
	w.expire()
	successor := w.ok(initialize(2)).Producer
	w.expire()
	w.join(mail.JoinFenced, w.run(w.a, 1))
	w.expect(as(w.producer, initialize(1)), proto.CodeInvalidProducerEpoch)
	w.ok(as(successor, initialize(2)))
}

// With pooled IDs, Flink repeats commits of later epochs.
func TestARepeatedCommitOfAReusedIDSucceedsAfterItIsForgotten(t *testing.T) {
	for commit, want := range map[bool]proto.Code{true: proto.CodeNone, false: proto.CodeInvalidProducerEpoch} {
		w := newWorld(t, "app")
		w.producer = w.ok(w.end(true)).Producer
		w.ok(w.end(commit))
		w.expire()
		w.expect(w.endOld(2, true), want)
	}
}
