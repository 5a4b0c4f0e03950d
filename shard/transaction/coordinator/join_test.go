package coordinator_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestJoinRegistersOnlyUnderTheCurrentEpoch(t *testing.T) {
	w := newWorld(t, "app")
	first := w.run(w.a, 1)
	check, foreign, unknown, future := first, first, first, first
	check.CheckOnly, foreign.TransactionalID = true, "other"
	unknown.Intent.Producer.ID++
	future.Intent.Producer.Epoch++
	w.join(mail.JoinRejected, check)
	w.join(mail.JoinWrongID, foreign)
	w.join(mail.JoinFenced, unknown, future)
	w.expectState(proto.TransactionStateEmpty)

	w.join(mail.JoinGranted, first, first, check)
	w.join(mail.JoinWrongID, foreign)
	w.down[w.a] = true
	w.ok(w.end(true))
	w.join(mail.JoinCommitted, first, check)
	w.join(mail.JoinFenced, w.run(w.b, 1)) // the same place in another partition's log
	if s := w.stats(); s.RejectedJoins != 6 || s.Committed != 1 {
		t.Errorf("the counters are %+v", s)
	}
}

func TestJoinInAnExplicitEpochNeedsItsTransaction(t *testing.T) {
	w := newWorld(t, "app")
	offset := func(index core.Index, number int32) mail.Join {
		j := w.run(w.b, index)
		j.Kind, j.First, j.Number = core.IntentOffset, -1, number
		return j
	}
	w.ok(w.add(1, w.a))
	w.crash()
	w.join(mail.JoinRejected, w.run(w.b, 1), offset(2, 1))
	w.join(mail.JoinGranted, w.run(w.a, 1), offset(3, 0))
	end := w.endOld(1, true)
	end.Origin.Token = w.expect(end, proto.CodeTransactionBusy).Token
	if next := w.ok(end).Producer; next != w.producer {
		t.Fatalf("the epoch changed to %+v", next)
	}
	w.join(mail.JoinRejected, w.run(w.a, 4), offset(5, 1)) // no transaction is open
	w.ok(w.add(1))
	w.join(mail.JoinRejected, w.run(w.a, 4), offset(5, 0))
	w.join(mail.JoinGranted, offset(6, 1))
}

func TestALargeTransactionIsLoggedIncrementallyUpToItsLimit(t *testing.T) {
	w := newWorld(t, "app")
	log := w.machine().Parts(w.home).Log
	frames, bytes := w.frames(), log.SizeBytes()
	for request := range core.Index(100) {
		var joins []mail.Join
		for i := range core.Index(100) {
			joins = append(joins, w.run(w.a, 1+request*100+i))
		}
		w.join(mail.JoinGranted, joins...)
	}
	if frames, bytes = w.frames()-frames, log.SizeBytes()-bytes; frames != 100 || bytes > 100*core.IntentsPerTransactionMax {
		t.Errorf("10,000 intents in 100 requests took %d frames and %d bytes", frames, bytes)
	}
	w.join(mail.JoinTooLarge, w.run(w.b, 1))
	w.ok(w.end(true))
	ended := 0
	for _, m := range w.markers {
		decisions, _ := mail.ParseDecisions(m.Body)
		for _, d := range decisions {
			ended += len(d.Intents)
		}
	}
	if ended != core.IntentsPerTransactionMax {
		t.Errorf("the markers name %d intents, want all 10,000", ended)
	}
	w.expectState(proto.TransactionStateCommitted)

	w.producer.Epoch++
	partitions := make([]core.PartitionID, core.IntentsPerTransactionMax+1)
	for i := range partitions {
		partitions[i] = core.PartitionID(i + 1)
	}
	w.expect(w.add(1, partitions...), proto.CodeTransactionAborted)
	w.ok(w.add(1, partitions[1:]...))
	w.crash()
	if n := w.describe().PartitionCount; n != core.IntentsPerTransactionMax {
		t.Errorf("%d added partitions survived the restart, want 10,000", n)
	}
}

func TestARequestFromAnotherConnectionIsChallenged(t *testing.T) {
	for name, c := range map[string]func(*world) command{
		"add":  func(w *world) command { return w.add(2, w.b) },
		"end":  func(w *world) command { return w.endOld(2, false) },
		"init": func(*world) command { return initialize(2) },
	} {
		w := newWorld(t, "app")
		w.ok(w.add(1, w.a))
		before, c := w.frames(), c(w)
		c.Origin.Token = w.expect(c, proto.CodeTransactionBusy).Token

		// The token is void once the client has moved to a third connection.
		third := w.add(3, w.a)
		third.Origin.Token = w.expect(third, proto.CodeTransactionBusy).Token
		w.ok(third)
		c.Origin.Token = w.expect(c, proto.CodeTransactionBusy).Token
		if w.frames() != before || w.stats().Challenges != 3 {
			t.Errorf("%s: the challenged requests wrote %d frames, with %+v", name, w.frames()-before, w.stats())
		}

		// It is also void after a restart.
		w.crash()
		c.Origin.Token = w.expect(c, proto.CodeTransactionBusy).Token
		w.ok(c)
	}
}

func TestARecentGreetingOnThisNodeAvoidsTheChallenge(t *testing.T) {
	w := newWorld(t, "app")
	greeted := func(node core.NodeID, connection uint64, at int64) command {
		c := w.add(connection)
		c.Origin.Node, c.Origin.Greeted = node, at
		return c
	}
	w.wait(time.Second)
	now := w.Clock.Monotonic()
	w.expect(greeted(2, 1, now), proto.CodeTransactionBusy)
	w.ok(greeted(1, 2, now))
	w.expect(greeted(1, 3, now), proto.CodeTransactionBusy) // not later than the binding
	w.wait(time.Second)
	w.crash()
	w.expect(greeted(1, 3, now+1), proto.CodeTransactionBusy) // before the coordinator's start
}

func TestOffsetCommitsHaveTheirOwnChallenge(t *testing.T) {
	w := newWorld(t, "app")
	number := func(origin mail.Origin, want uint32) {
		t.Helper()
		if a := w.askNumber(origin); a.Code != proto.CodeNone || a.Records != want {
			t.Fatalf("got number %d with %v, want %d", a.Records, a.Code, want)
		}
	}
	challenged := func(origin mail.Origin) mail.Origin {
		t.Helper()
		a := w.askNumber(origin)
		if a.Code != proto.CodeTransactionBusy {
			t.Fatalf("got %v, want a challenge", a.Code)
		}
		origin.Token = mail.ParseChallengeToken(a.Body)
		return origin
	}
	w.ok(w.add(1))
	number(from(7), 0) // the first connection after InitProducerId
	early := challenged(from(8))
	w.ok(w.endOld(1, true))
	number(from(7), 1)
	w.ok(w.add(1))
	w.ok(w.endOld(1, false))
	challenged(early)
	number(challenged(from(7)), 2)
	w.ok(initialize(1))
	if code := w.askNumber(from(7)).Code; code != proto.CodeInvalidProducerEpoch {
		t.Errorf("a fenced producer got %v", code)
	}
}
