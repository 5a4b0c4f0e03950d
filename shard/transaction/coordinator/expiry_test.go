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

func TestIdleIDsExpire(t *testing.T) {
	for id, expiry := range map[string]time.Duration{"app": 7 * 24 * time.Hour, sdkID: time.Hour} {
		w := newWorld(t, id)
		w.down[w.a] = true
		w.join(mail.JoinGranted, w.run(w.a, 1))
		w.ok(w.end(true))
		w.wait(2 * expiry)
		w.expectState(proto.TransactionStateCommitting)
		w.producer = w.ok(initialize(1)).Producer
		w.recover()
		w.wait(expiry - time.Minute)
		w.Clock.Wall += int64(expiry)
		w.wait(20 * time.Second)
		w.expectState(proto.TransactionStateCommitted)
		w.wait(time.Minute)
		w.expect(w.end(false), proto.CodeUnknownTransaction)
		w.join(map[string]mail.JoinResult{"app": mail.JoinWrongID, sdkID: mail.JoinFenced}[id], w.run(w.a, 2))
		if s := w.stats(); s.StateBytes != 0 || w.machine().ConnectionCount() != 0 {
			t.Errorf("%s: %d bytes and %d connections are left", id, s.StateBytes, w.machine().ConnectionCount())
		}
	}
}

func TestAFullCoordinatorFirstEvictsIDsThatWereUsedOnce(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "it stores 12 MiB, and a cluster makes no difference")
	w := newWorld(t, "app")
	for range 2 {
		w.producer = w.ok(w.end(true)).Producer
	}
	ids := w.neighbors(strings.Repeat("x", 240), 21_500)
	large := initialize(1)
	large.Client = strings.Repeat("é", 200)
	overloaded := w.initializeAll(ids, large)
	if bytes := w.stats().StateBytes; overloaded == 0 || bytes > core.TransactionsBytesMax {
		t.Fatalf("%d new IDs were rejected, and the state has %d bytes", overloaded, bytes)
	}
	var joins []byte
	for i := range core.Index(20) {
		j := w.run(w.a, i)
		joins = j.Append(joins)
	}
	if results := w.rpc(mail.MessageJoinTransaction, joins).Body; mail.JoinResult(results[19]) != mail.JoinLater {
		t.Errorf("a full coordinator responded to joins with %v", results)
	}
	w.ok(w.end(false))

	w.Stop()
	w.crash()
	w.wait(2 * time.Minute)
	w.ok(on(ids[len(ids)-1], large))
	w.ok(on(ids[len(ids)-2], large))
	w.expect(on(ids[0], command{Op: mail.TransactionDescribe}), proto.CodeUnknownTransaction)
	w.ok(on(ids[5], command{Op: mail.TransactionDescribe}))
	w.describe()
}

// initializeAll initializes IDs, and returns how many of them got OVERLOADED.
func (w *world) initializeAll(ids []string, c command) (overloaded int) {
	for some := range slices.Chunk(ids, 1000) {
		for _, id := range some {
			w.Send(w.request(on(id, c)))
		}
		w.RunUntilIdle()
		for _, a := range w.Responses() {
			if a.Err != nil {
				w.check(a, proto.CodeOverloaded)
				overloaded++
			}
		}
	}
	return overloaded
}

func TestIDsStayWithinTheirMemory(t *testing.T) {
	const perCoordinator = 128 << 10
	w := newWorld(t, "app")
	options := &w.machine().Options
	options.TransactionalIDMemoryBytes = perCoordinator * core.TransactionsPartitions
	expectMemory := func(limit int) {
		t.Helper()
		w.wait(2 * time.Second)
		if used := w.machine().Snapshot().TransactionalIDMemory; used > limit || used < limit*9/10 {
			t.Fatalf("%d IDs take %d bytes, want just under %d", w.stats().IDs, used, limit)
		}
	}
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.down[w.a] = true
	w.ok(w.end(true))

	ids := w.neighbors("flink-", 400)
	if w.initializeAll(ids[:200], initialize(1)) == 0 {
		t.Fatal("a full coordinator evicted IDs that were just used")
	}
	expectMemory(perCoordinator)
	for some := range slices.Chunk(ids[200:], 50) {
		if w.wait(time.Minute); w.initializeAll(some, initialize(1)) > 0 {
			t.Fatal("idle IDs did not make room for new ones")
		}
		expectMemory(perCoordinator)
	}

	// This is what a leader with less memory than its predecessor finds.
	options.TransactionalIDMemoryBytes /= 4
	w.wait(2 * time.Minute)
	expectMemory(perCoordinator / 4)
	w.ok(on(ids[len(ids)-1], command{Op: mail.TransactionDescribe}))
	w.expectState(proto.TransactionStateCommitting)
}

func TestABurstOfNewIDsSparesALongLivedProducer(t *testing.T) {
	w := newWorld(t, "app")
	w.machine().Options.TransactionalIDMemoryBytes = 16 << 10 * core.TransactionsPartitions
	for range 2 {
		w.producer = w.ok(w.end(true)).Producer
	}
	w.wait(time.Hour)
	if w.initializeAll(w.neighbors("burst-", 50), initialize(1)) == 0 {
		t.Fatal("the coordinator is not full")
	}
	w.machine().Options.TransactionalIDMemoryBytes /= 2 // as after a failover to a smaller node
	w.wait(20 * time.Second)
	w.ok(w.end(true))
}

// Flink keeps a coordinator full. A worker that runs a transaction every few minutes must keep its ID,
// because its jobs would otherwise lose an attempt.
func TestAConnectedSDKOutlastsIDsThatWereUsedOnce(t *testing.T) {
	w := newWorld(t, sdkID)
	w.machine().Options.TransactionalIDMemoryBytes = 16 << 10 * core.TransactionsPartitions
	worker, gone := w.connection, w.neighbors("~alice/gone", 1)[0]
	w.connection.Slot++
	p := w.ok(on(gone, initialize(1))).Producer
	for range 2 {
		p = w.ok(on(gone, as(p, w.end(true)))).Producer
	}
	w.reconnect()
	w.connection = worker

	for _, id := range w.neighbors("flink-", 30) {
		w.wait(30 * time.Second)
		w.ok(on(id, initialize(1)))
	}
	w.expect(on(gone, command{Op: mail.TransactionDescribe}), proto.CodeUnknownTransaction)
	w.ok(w.end(true))
}

// An SDK takes a new ID after each abort.
func TestAbortsDoNotFillTheCoordinator(t *testing.T) {
	w := newWorld(t, sdkID)
	w.machine().Options.TransactionalIDMemoryBytes = 16 << 10 * core.TransactionsPartitions
	for _, id := range w.neighbors("~alice/failing", 30) {
		w.ok(on(id, as(w.ok(on(id, initialize(1))).Producer, w.end(false))))
	}
	w.ok(w.end(true))
}

// When Flink restores a checkpoint, it repeats that checkpoint's commits. It continues after
// PRODUCER_FENCED, but fails on every restart after INVALID_PRODUCER_ID_MAPPING.
func TestARepeatedCommitOfAForgottenKafkaIDSucceedsOrIsFenced(t *testing.T) {
	w := newWorld(t, "flink-0-1")
	w.producer = w.ok(initialize(1)).Producer // an outcome after epoch 0 lasts only until the ID has a successor
	w.ok(w.add(1))
	w.ok(w.endOld(1, true))
	w.wait(8 * 24 * time.Hour)
	w.ok(w.endOld(2, true))
	w.expect(w.endOld(2, false), proto.CodeUnknownTransaction)
	w.expect(w.add(2), proto.CodeUnknownTransaction)

	next := w.ok(initialize(3)).Producer
	w.expect(w.endOld(2, true), proto.CodeInvalidProducerEpoch)
	next.ID += next.ID - w.producer.ID // not allocated yet
	w.expect(as(next, w.endOld(2, true)), proto.CodeUnknownTransaction)
}

func TestTheLogDoesNotGrowWithoutBound(t *testing.T) {
	w := newWorld(t, "app")
	large := initialize(1)
	large.Client = strings.Repeat("x", 255)
	for range 40 { // about 28 MB
		for range 2000 {
			w.Send(w.request(large))
		}
		w.RunUntilIdle()
		w.wait(time.Second)
		w.Responses()
	}
	for range 10 {
		w.wait(time.Minute)
	}
	if size := w.machine().Parts(w.home).Log.SizeBytes(); size > 10<<20 {
		t.Errorf("the log has %d bytes for one ID", size)
	}
}
