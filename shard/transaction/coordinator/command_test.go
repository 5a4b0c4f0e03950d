package coordinator_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func as(p core.Producer, c command) command { c.Producer = p; return c }
func on(id string, c command) command       { c.ID = id; return c }

func TestProducerIDsNameTheirCoordinatorAndNeverRepeat(t *testing.T) {
	w := newWorld(t, "app")
	seen := map[core.ProducerID]bool{w.producer.ID: true}
	for i, id := range w.neighbors("n", 3) {
		p := w.ok(on(id, initialize(1))).Producer
		if !p.ID.Transactional() || uint32(p.ID.Coordinator()) != w.number(id) || p.Epoch != 0 || seen[p.ID] {
			t.Fatalf("ID %s got producer %+v, after %v", id, p, seen)
		}
		seen[p.ID] = true
		if w.wait(8 * 24 * time.Hour); w.stats().IDs != 0 {
			t.Fatal("the IDs have not expired")
		}
		if i > 0 { // a clean shutdown saves a snapshot
			w.Stop()
		}
		w.crash()
	}
}

func TestInvalidCommands(t *testing.T) {
	w := newWorld(t, "app")
	lasting := func(d time.Duration) command { c := initialize(1); c.Timeout = d; return c }
	if err := w.expect(lasting(2*time.Hour), proto.CodeInvalidTimeout).Err; err.Limit != 3_600_000 {
		t.Errorf("the limit is %d, want an hour", err.Limit)
	}
	w.expect(lasting(0), proto.CodeInvalidTimeout)
	w.expect(on(strings.Repeat("x", 256), initialize(1)), proto.CodeInvalidName)
	w.expect(on("a\nb", initialize(1)), proto.CodeInvalidName)
	w.expect(on("~alice/app", initialize(1)), proto.CodeInvalidName)
	w.expect(on("elsewhere", initialize(1)), proto.CodeInvalidRequest)
	other := w.neighbors("n", 1)[0]
	w.expect(on(other, w.add(1)), proto.CodeUnknownTransaction)
	w.ok(on(other, initialize(1)))
	w.expect(on(other, w.add(1)), proto.CodeUnknownTransaction)
	w.expect(on(other, w.end(true)), proto.CodeUnknownTransaction)
	w.expect(as(core.Producer{}, w.end(false)), proto.CodeUnknownTransaction)
	w.expect(w.endOld(1, true), proto.CodeInvalidTransactionState)

	misrouted := w.request(initialize(1))
	misrouted.Partition, misrouted.LeaderEpoch = w.a, -1
	w.check(w.One(*misrouted), proto.CodeInvalidRequest)
	w.check(w.One(w.ProduceRequest(w.home, shardtest.BatchSpec{Records: 1, Producer: -1})), proto.CodeInvalidRequest)
	w.check(w.One(mail.Request{Kind: mail.RequestTrim, Partition: w.home, LeaderEpoch: -1}), proto.CodeInvalidRequest)
	w.check(w.Admin(&proto.DeleteTopicRequest{Name: core.TransactionsTopic}), proto.CodeInvalidName)
	w.check(w.Admin(&proto.AlterTopicRequest{Name: core.TransactionsTopic, Partitions: 17}), proto.CodeInvalidName)
	for _, kind := range []mail.MessageKind{mail.MessageJoinTransaction, mail.MessageTransactionNumber} {
		if code := w.rpc(kind, []byte{1}).Code; code != proto.CodeInvalidRequest {
			t.Errorf("a truncated message of kind %d got %v", kind, code)
		}
	}
}

func TestLastOutcomeSurvivesARestartAndASuccessor(t *testing.T) {
	for _, commit := range []bool{true, false} {
		w := newWorld(t, "app")
		w.join(mail.JoinGranted, w.run(w.a, 1))
		next := w.ok(w.end(commit)).Producer
		if next != (core.Producer{ID: w.producer.ID, Epoch: 1}) {
			t.Fatalf("the next producer is %+v, want epoch 1", next)
		}
		w.crash()
		w.ok(initialize(2))
		for _, retry := range []command{w.end(commit), w.endOld(3, commit)} {
			if got := w.ok(retry).Producer; got != next {
				t.Errorf("a retry got producer %+v, want %+v again", got, next)
			}
		}
		w.expect(w.end(!commit), map[bool]proto.Code{true: proto.CodeInvalidTransactionState,
			false: proto.CodeInvalidProducerEpoch}[commit])
	}
}

func TestInitFencesThePreviousProducer(t *testing.T) {
	w := newWorld(t, "app")
	w.join(mail.JoinGranted, w.run(w.a, 1))
	before := w.frames()
	successor := w.ok(initialize(1)).Producer
	if successor.Epoch != 1 || w.frames() != before+1 || w.stats().Fenced != 1 {
		t.Fatalf("the successor has %+v after %d frames, with %+v", successor, w.frames()-before, w.stats())
	}
	w.expectState(proto.TransactionStateAborted)
	for _, c := range []command{w.end(true), w.end(false), w.add(1), as(w.producer, initialize(1))} {
		if got := w.expect(c, proto.CodeInvalidProducerEpoch).Producer; got.ID != 0 {
			t.Errorf("the fenced producer learned %+v", got)
		}
	}
	w.join(mail.JoinFenced, w.run(w.a, 2))

	// A producer that raises its own epoch can retry, also after a restart.
	raised := w.ok(as(successor, initialize(1))).Producer
	w.crash()
	if again := w.ok(as(successor, initialize(2))).Producer; again != raised || raised.Epoch != 2 {
		t.Errorf("got %+v and then %+v, want epoch 2 twice", raised, again)
	}
}

func TestTimeoutAbortsAndIgnoresTheWallClock(t *testing.T) {
	w := newWorld(t, "app")
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.Clock.Wall += int64(time.Hour)
	w.wait(timeout - time.Second)
	w.expectState(proto.TransactionStateOpen)
	w.wait(3 * time.Second)
	w.expectState(proto.TransactionStateAborted)
	if err := w.expect(w.end(true), proto.CodeInvalidProducerEpoch).Err; !strings.Contains(err.Text, "timed out after 30s") {
		t.Errorf("the error does not mention the timeout: %v", err)
	}
	w.join(mail.JoinFenced, w.run(w.a, 2))
	if p := w.ok(as(w.producer, initialize(1))).Producer; p.Epoch != 1 || w.stats().TimedOut != 1 {
		t.Errorf("the producer recovered with %+v, and the counters are %+v", p, w.stats())
	}
}

// A step of less than a second starts no clock era, so it makes every new timestamp look that old.
func TestASmallClockStepDoesNotShortenLaterTimeouts(t *testing.T) {
	w := newWorld(t, "app")
	w.Clock.Wall -= int64(900 * time.Millisecond)
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.wait(timeout - 500*time.Millisecond)
	w.expectState(proto.TransactionStateOpen)
}

func TestTimeoutsAreLoggedUpToALimit(t *testing.T) {
	w := newWorld(t, "app")
	for _, id := range w.neighbors("n", 12) {
		w.ok(on(id, as(w.ok(on(id, initialize(1))).Producer, w.add(1))))
	}
	w.wait(timeout + time.Second)
	if lines := strings.Count(w.log.String(), "aborted a transaction that timed out"); lines != 10 {
		t.Fatalf("12 timeouts logged %d lines, want 10", lines)
	}
	w.wait(time.Minute)
	w.ok(w.add(1))
	w.ok(command{Op: mail.TransactionAbort})
	if log := w.log.String(); !strings.Contains(log, `"an operator aborted a transaction" transactional_id=app`) ||
		!strings.Contains(log, "earlier_aborts_not_logged=2") {
		t.Errorf("the log lacks the operator's abort or the count of skipped lines:\n%s", log)
	}
}

// The last epoch can end in several ways, and the producer must be able to retry each of them after
// a restart.
func TestANewProducerIDFollowsTheLastEpoch(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "it sends 100,000 requests, and a cluster makes no difference")
	for how, last := range map[string]func(w *world) command{
		"commit": func(w *world) command { return w.end(true) },
		"init":   func(w *world) command { return as(w.producer, initialize(1)) },
		"timeout": func(w *world) command {
			w.wait(timeout + time.Second)
			return w.end(false)
		},
	} {
		w := newWorld(t, "app")
		for i := range core.TransactionEpochMax {
			if w.Send(w.request(initialize(1))); i%4096 == 0 {
				w.RunUntilIdle()
				w.Responses()
			}
		}
		w.RunUntilIdle()
		w.Responses()
		w.producer.Epoch = core.TransactionEpochMax
		w.down[w.a] = true
		w.join(mail.JoinGranted, w.run(w.a, 1))
		c := last(w)
		next := w.ok(c).Producer
		if next.ID == w.producer.ID || next.Epoch != 1 {
			t.Fatalf("%s: %+v follows the last epoch, want a new producer ID with epoch 1", how, next)
		}
		w.crash()
		if again := w.ok(c).Producer; again != next {
			t.Errorf("%s: a retry got %+v, want %+v", how, again, next)
		}
		w.join(map[bool]mail.JoinResult{true: mail.JoinCommitted, false: mail.JoinAborted}[how == "commit"], w.run(w.a, 1))
		w.join(mail.JoinFenced, w.run(w.a, 2))
		w.producer = next
		w.join(mail.JoinGranted, w.run(w.a, 3))
	}
}

func TestNothingIsSentBeforeTheLogIsCommitted(t *testing.T) {
	w := newWorld(t, "app")
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.Held, w.responses = true, nil
	w.waits(w.end(true))
	w.waits(w.end(true))
	w.waits(w.end(false))
	w.waits(command{Op: mail.TransactionDescribe})
	j := w.run(w.a, 1)
	w.rpcs++
	for range 3 { // the sender repeats a request that waits
		w.send(mail.MessageJoinTransaction, j.Append(nil))
		w.wait(250 * time.Millisecond)
	}
	if len(w.markers)+len(w.responses) > 0 {
		t.Fatalf("%d markers and %d responses were sent before the fsync", len(w.markers), len(w.responses))
	}
	w.Held = false
	w.RunUntilIdle()
	if responses := w.Responses(); len(responses) != 4 || len(w.responses) != 1 || len(w.markers) != 1 {
		t.Fatalf("got %d responses to commands, %d to the join and %d markers; want 4, 1 and 1",
			len(responses), len(w.responses), len(w.markers))
	}
}

func TestAResponseWithoutAFrameNeedsAConfirmedLeader(t *testing.T) {
	w := newWorld(t, "app")
	p := w.machine().Parts(w.home)
	round := p.Confirmations.Round + 1000
	p.Confirmations.Start = func() uint32 { return round }
	w.ok(w.end(true)) // its own frame confirms the leader
	w.waits(w.end(true))
	p.Confirmations.Round = round
	p.AdvanceConfirmations()
	w.late(proto.CodeNone)
}

func TestWaitersAreBoundedAndTimeOut(t *testing.T) {
	w := newWorld(t, "app")
	w.Held = true
	for range 16_384 {
		w.Send(w.request(w.end(true)))
	}
	w.expect(w.end(true), proto.CodeOverloaded)
	w.wait(11 * time.Second)
	responses := w.Responses()
	if len(responses) != 16_384 {
		t.Fatalf("%d requests timed out, want all 16,384", len(responses))
	}
	w.check(responses[0], proto.CodeTimedOut)
	w.Held = false
	w.RunUntilIdle()
	w.ok(w.end(true)) // also shows that no request got a second response
}

func TestShutdownFailsWaitingCommandsAndAbortsNothing(t *testing.T) {
	w := newWorld(t, "app")
	w.down[w.a] = true
	w.ok(w.add(1, w.a))
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.ok(w.endOld(1, true))
	w.waits(w.add(1, w.a))
	w.Stop()
	w.late(proto.CodeShuttingDown)
	if n := w.machine().PendingRPCs(); n != 0 {
		t.Errorf("%d RPCs are pending after the shutdown", n)
	}
	w.crash()
	w.expectState(proto.TransactionStateOpen)
}

func TestDescribeListAndAbort(t *testing.T) {
	w := newWorld(t, "app")
	others := w.neighbors("n", 3)
	for _, id := range others {
		w.ok(on(id, initialize(1)))
	}
	w.expect(command{Op: mail.TransactionAbort}, proto.CodeInvalidTransactionState)
	jobs := w.run(w.b, 9)
	jobs.Kind, jobs.First = core.IntentJobs, -1
	w.join(mail.JoinGranted, w.run(w.a, 7), jobs)
	w.wait(2 * time.Second)
	info := w.describe()
	if p := info.Partitions; info.Client != "app" || info.TimeoutMs != 30_000 || info.AgeMs != 2000 || len(p) != 2 ||
		p[0].Topic != "t" || p[0].FirstOffset != 7 || p[0].Jobs || p[1].FirstOffset != -1 || !p[1].Jobs || p[1].Offsets {
		t.Errorf("the description is %+v", info)
	}
	if s := w.stats(); s.Open != 1 || s.OldestOpenNanos != int64(2*time.Second) || s.IDs != 4 {
		t.Errorf("the statistics are %+v", s)
	}

	list := func(c command) string {
		c.Op = mail.TransactionList
		page, names := w.ok(c), ""
		for _, info := range page.Transactions {
			names += info.TransactionalID + " "
		}
		return names + map[bool]string{true: "..."}[page.More]
	}
	for _, c := range []struct{ got, want string }{
		{list(command{PageMax: 2}), "app " + others[0] + " ..."},
		{list(command{PageMax: 2, ID: others[0]}), others[1] + " " + others[2] + " "},
		{list(command{OpenOnly: true}), "app "},
		{list(command{PageMax: 1, Visible: func(id string) bool { return id == others[1] }}), others[1] + " "},
	} {
		if c.got != c.want {
			t.Errorf("got the page %q, want %q", c.got, c.want)
		}
	}

	abort := as(w.producer, command{Op: mail.TransactionAbort})
	w.expect(as(core.Producer{ID: w.producer.ID, Epoch: 5}, abort), proto.CodeInvalidTransactionState)
	w.down[w.b] = true
	w.ok(abort)
	w.ok(abort)
	if info := w.describe(); info.State != proto.TransactionStateAborting || info.PartitionCount != 1 {
		t.Errorf("with one marker left, the description is %+v", info)
	}
	w.wait(timeout)
	if s := w.stats(); s.Aborted != 1 || s.UnfinishedMarkers != 1 || s.OverdueNanos != int64(2*time.Second) {
		t.Errorf("with one marker left, the statistics are %+v", s)
	}
	if got := time.Duration(w.machine().Snapshot().TransactionOverdueNanos); got != 2*time.Second {
		t.Errorf("the shard reports a transaction that is overdue by %v, want 2s", got)
	}
	w.expect(w.end(true), proto.CodeInvalidProducerEpoch)
}
