package coordinator_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestOneTurnWritesOneFrameAndOneRequestPerPartition(t *testing.T) {
	w := newWorld(t, "app")
	var ends []command
	for _, id := range w.neighbors("n", 5) {
		w.id = id
		w.producer = w.ok(initialize(1)).Producer
		w.join(mail.JoinGranted, w.run(w.a, 1), w.run(w.b, 1), w.run(w.a, 2))
		ends = append(ends, on(id, w.end(true)))
	}
	before := w.frames()
	for _, c := range ends {
		w.Send(w.request(c))
	}
	if w.RunUntilIdle(); w.frames() != before+1 || len(w.markers) != 2 {
		t.Fatalf("5 commits took %d frames and %d requests, want 1 and 2", w.frames()-before, len(w.markers))
	}
	if d, _ := mail.ParseDecisions(w.markers[0].Body); len(d) != 5 || !d[0].Commit || !d[0].Gap || len(d[0].Intents) != 2 {
		t.Errorf("the first partition got %+v", d)
	}
}

func TestMarkersAreResentUntilTheirCompletionIsLogged(t *testing.T) {
	w := newWorld(t, "app")
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.ok(w.end(true))
	w.markers = nil
	if w.crash(); len(w.markers) == 0 {
		t.Fatal("the marker was not resent after a restart")
	}
	w.recover()
	w.wait(11 * time.Second) // an idle coordinator logs the completion on its own
	w.wait(11 * time.Second)
	w.markers = nil
	if w.crash(); len(w.markers) != 0 {
		t.Fatal("the marker was resent although its completion was logged")
	}
}

func TestAMissingPartitionIsDoneOnlyIfItWasDeleted(t *testing.T) {
	w := newWorld(t, "app")
	w.down[w.a] = true
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.ok(w.end(true))
	w.machine().Message(&mail.Message{Kind: mail.MessageResponse, RequestID: w.markers[0].RequestID,
		Code: proto.CodeUnknownTopic})
	if w.wait(150 * time.Millisecond); len(w.markers) != 2 {
		t.Fatalf("got %d requests, want a second one after the error", len(w.markers))
	}
	w.expectState(proto.TransactionStateCommitting)
	if a := w.Admin(&proto.DeleteTopicRequest{Name: "t"}); a.Err != nil {
		t.Fatal(a.Err)
	}
	w.recover()
	w.expectState(proto.TransactionStateCommitted)
}

func TestAddWaitsOnlyForEarlierMarkersInItsPartitions(t *testing.T) {
	w := newWorld(t, "app")
	w.down[w.a] = true
	w.ok(w.add(1, w.a, w.b))
	w.join(mail.JoinGranted, w.run(w.a, 1), w.run(w.b, 1))
	w.ok(w.endOld(1, true))
	w.ok(w.add(1, w.b))
	w.waits(w.add(1, w.a, w.b))
	w.wait(11 * time.Second)
	w.late(proto.CodeTimedOut)
	w.waits(w.add(1, w.a))
	w.recover()
	w.late(proto.CodeNone)
}

func TestAWaitingAddLearnsThatItIsFenced(t *testing.T) {
	w := newWorld(t, "app")
	w.down[w.a] = true
	w.ok(w.add(1, w.a))
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.ok(w.endOld(1, true))
	for range 16 {
		w.waits(w.add(1, w.a))
	}
	w.expect(w.add(1, w.a), proto.CodeOverloaded)
	responses := w.Ask(*w.request(command{Op: mail.TransactionAbort}))
	if len(responses) != 17 {
		t.Fatalf("got %d responses, want 17", len(responses))
	}
	w.check(responses[16], proto.CodeInvalidProducerEpoch)
}

func TestEndWaitsWithEightUnfinishedTransactions(t *testing.T) {
	w := newWorld(t, "app")
	w.down[w.a] = true
	for range core.UnfinishedTransactionsMax {
		w.join(mail.JoinGranted, w.run(w.a, 1))
		w.producer = w.ok(w.end(true)).Producer
	}
	w.join(mail.JoinGranted, w.run(w.a, 1))
	w.waits(w.end(true))
	w.recover()
	w.late(proto.CodeNone)
	w.expectState(proto.TransactionStateCommitted)
}

func TestPartitionsThatAreDownDoNotBlockOthersForLong(t *testing.T) {
	w := newWorld(t, "app")
	var joins []mail.Join
	for id := w.a + 1000; len(joins) < 600; id++ {
		if w.Owner(id) != w.machine() {
			w.down[id], joins = true, append(joins, w.run(id, 1))
		}
	}
	w.join(mail.JoinGranted, append(joins, w.run(w.a, 1))...)
	w.ok(w.end(true))
	if n := w.machine().PendingRPCs(); n != 512 {
		t.Errorf("the markers use %d RPCs, want 512", n)
	}
	if w.wait(5100 * time.Millisecond); w.stats().UnfinishedMarkers != 600 {
		t.Errorf("%d markers are unfinished, want only the 600 of partitions that are down", w.stats().UnfinishedMarkers)
	}
}

func TestACommitSucceedsOnAFullDisk(t *testing.T) {
	w := newWorld(t, "app")
	p := w.NewTransactionalProducer("a")
	p.Produce(w.a, 1)
	w.Disks[0].Dir.FS.Inject(&mem.Fault{Path: "topics/*", Kind: core.DiskWrite, Err: syscall.ENOSPC, Count: -1})
	for _, m := range w.Machines {
		id := w.a
		for _, other := range w.View.TopicByName("t").Partitions {
			if w.Owner(other.ID) == m && other.ID != w.a {
				id = other.ID
			}
		}
		w.Send(new(w.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 700 << 10, Producer: -1})))
	}
	w.wait(time.Second)
	w.wait(time.Second)
	w.Responses()
	for _, other := range w.View.TopicByName("t").Partitions {
		w.check(w.One(w.ProduceRequest(other.ID, shardtest.BatchSpec{Records: 1, Producer: -1})), proto.CodeStorageFull)
	}
	p.Commit()
	if got := w.Owner(w.a).Parts(w.a).StableOffset(); got != 1 {
		t.Errorf("the stable offset is %d, want 1", got)
	}
}

func TestTransactionsFinishDespiteLostMessagesAndCrashes(t *testing.T) {
	for seed := range uint64(5) {
		n := shardtest.New(t, 2)
		partitions := n.Create("t", 4).Partitions
		p := n.NewTransactionalProducer("a")
		n.Faults = shardtest.NewFaults(seed)
		for i := range 6 {
			for _, partition := range partitions {
				r := p.ProduceRequest(partition.ID, shardtest.BatchSpec{Records: 1, Value: 10})
				r.Wait = int64(3 * time.Minute) // the join may be lost many times in a row
				if a := n.AskLossy(r); a.Err != nil {
					t.Fatalf("seed %d: %v", seed, a.Err)
				}
			}
			crash := func(when int) {
				if i%3 == when {
					n.Faults = nil
					n.Crash(seed, mem.CrashOptions{})
					n.Faults = shardtest.NewFaults(seed + uint64(i))
				}
			}
			crash(0)
			p.Commit()
			crash(1)
		}
		n.Until("the last marker", func() bool {
			return n.Owner(p.Coordinator()).Snapshot().Transactions.UnfinishedMarkers == 0
		})
		n.Replay()
		for _, partition := range partitions {
			if part := n.Owner(partition.ID).Parts(partition.ID); part.StableOffset() != 6 {
				t.Errorf("seed %d: the stable offset is %d, want 6", seed, part.StableOffset())
			}
		}
		for _, m := range n.Machines {
			if aborted := m.Snapshot().Intents.SelfAborts; aborted != 0 {
				t.Errorf("seed %d: partitions aborted %d intents", seed, aborted)
			}
		}
	}
}
