package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func batchWithID(id string) proto.Batch {
	var b proto.BatchBuilder
	b.UseAttributes()
	a := proto.Attributes{ID: []byte(id)}
	_ = b.Append(&proto.Record{Headers: a.AppendHeaders(nil, nil)})
	batch, _ := b.Build()
	return batch
}

func TestLostWriteForgetsOnlyUncommittedState(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "dedup.window.ms", "3600000").Partitions[0].ID
	sequence := func(sequence int32) mail.Request {
		return n.ProduceRequest(id,
			shardtest.BatchSpec{Records: 1, Value: 8, Producer: 3, Sequence: sequence})
	}
	commit := func(offset int64) mail.Request {
		return mail.Request{Kind: mail.RequestGroupOffset, Partition: id, LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: offset}}
	}
	n.One(sequence(0))
	n.One(n.ProduceBatch(id, batchWithID("kept")))
	n.Own(id, "g", 1)
	n.One(commit(1))

	responses := n.LoseWrite(id, sequence(1), n.ProduceBatch(id, batchWithID("lost")), commit(2),
		mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 1})
	for _, a := range responses {
		if a.Err == nil || !a.Err.Retriable() {
			t.Errorf("a lost request gets %+v, want a retriable error", a)
		}
	}
	if len(responses) != 4 {
		t.Fatalf("%d of 4 lost requests got a response", len(responses))
	}
	if s := n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetRead, Group: "g"}); s.Offset != 1 {
		t.Errorf("the committed offset is %d, want 1", s.Offset)
	}
	for i, want := range []bool{true, false} {
		if a := n.One(sequence(int32(i))); a.Err != nil || a.Duplicate != want {
			t.Errorf("sequence %d gets %+v, want duplicate = %v", i, a, want)
		}
		name := []string{"kept", "lost"}[i]
		if a := n.One(n.ProduceBatch(id, batchWithID(name))); a.Err != nil || (a.Body != nil) != want {
			t.Errorf("ID %s gets %+v, want duplicate = %v", name, a, want)
		}
	}
}

func TestSubscriptionOutlivesALostWrite(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Subscribe(id, 0)
	n.Lend(n.Machines[0], 1<<20)
	if got := n.LoseWrite(id); len(got) != 0 {
		t.Fatalf("the subscriber gets %+v, want nothing", got)
	}
	got := n.Ask(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 8, Producer: -1}))
	if len(got) != 2 || got[1].Kind != mail.ResponseDeliver || got[1].Err != nil {
		t.Errorf("a produce causes %+v, want its ack and a push", got)
	}
}

// With queue.attempts=relaxed, deliveries are not written to the log. Leases must survive a lost
// write anyway, although they cannot be rebuilt from the log.
func TestRelaxedLeasesOutliveALostWrite(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n, id := shardtest.NewQueue(t, 5, "queue.attempts", "relaxed")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	w.Take(n.LoseWrite(id))
	w.Lease(0)
	shardtest.WantRecords(t, "after the lost write", w.Credit(5), shardtest.Records(1, 2, 5))
	w.Ack(1, 0, 5)
}

// Clients retry STORAGE_ERROR, but only producers expect STORAGE_FULL.
func TestWorkersContinueAfterAFullDiskLosesAWrite(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	w.Take(n.LoseWriteTo(mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: -1,
		Err: core.ErrDiskFull}, id))
	if len(w.Errors) != 1 || w.Errors[0].Code != proto.CodeStorageError {
		t.Fatalf("the worker gets %v, want STORAGE_ERROR", w.Errors)
	}
	w.Lease(0)
	w.Ack(1, 0, 2)
	w.Wait(5 * time.Second)
	shardtest.WantRecords(t, "on the full disk", w.Credit(2), shardtest.Records(1, 2, 4))
	w.Ack(1, 2, 4)
	a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: 4})
	if a.Err != nil || a.LogStartOffset != 4 || len(w.Errors) != 1 {
		t.Errorf("a trim gets %+v, and the worker %v", a, w.Errors)
	}
}

// A failed write to a segment does not affect workers if the log entries are already durable in the
// journal. The broker only has to write them to the segment again.
func TestFailedWriteWithoutLossDisturbsNoWorker(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: 1})
	for range 200 {
		if n.Machines[0].Counts().RolledBack == 0 {
			w.Wait(10 * time.Second)
		}
	}
	if n.Machines[0].Counts().RolledBack == 0 || len(w.Errors) > 0 {
		t.Errorf("%d rollbacks, and the worker gets %v; want a rollback and no error",
			n.Machines[0].Counts().RolledBack, w.Errors)
	}
}

// On a single broker, a partition's committed state and the copy that serves requests share one
// table of message IDs. A snapshot of the committed state must still omit uncommitted IDs.
func TestCommittedStateOmitsUncommittedIDs(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "dedup.window.ms", "3600000").Partitions[0].ID
	n.One(n.ProduceBatch(id, batchWithID("committed")))
	want := string(n.Machines[0].CommittedState(id))
	n.Held = true
	n.Ask(n.ProduceBatch(id, batchWithID("in flight")))
	if got := string(n.Machines[0].CommittedState(id)); got != want {
		t.Errorf("the committed state is %x, want %x", got, want)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Machines[0].CommittedState(id); len(got) <= len(want) {
		t.Errorf("the committed state is %x, want it to have the second ID", got)
	}
}

// leaseThenLoseWrite returns a worker that has leased jobs 0 and 1 before a lost write.
func leaseThenLoseWrite(t *testing.T, settings ...string) *shardtest.Worker {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	n, id := shardtest.NewQueue(t, 5, settings...)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(2)
	w.Take(n.LoseWrite(id))
	w.Lease(0)
	return w
}

func TestDisconnectAfterALostWriteEndsTheLeases(t *testing.T) {
	w := leaseThenLoseWrite(t)
	w.WantState(0, 2, 3, 2, 0, 0)
	w.Disconnect()
	other := w.N.Worker(w.ID, 2)
	other.Lease(0)
	shardtest.WantRecords(t, "after the disconnect", other.Credit(2), shardtest.Records(2, 0, 2))
}

func TestLeaseOutlastsTheTTLAfterALostWrite(t *testing.T) {
	w := leaseThenLoseWrite(t, "message.ttl.ms", "10s")
	w.Credit(9)
	w.Wait(20 * time.Second)
	w.Ack(1, 0, 2)
}

func TestWorkerReleasesItsJobsAfterTwoLostWrites(t *testing.T) {
	w := leaseThenLoseWrite(t)
	w.Take(w.N.LoseWrite(w.ID))
	r := w.Request(mail.RequestUnlease)
	r.Partition, r.Body = 0, mail.ReleaseLeases{}
	w.N.Send(&r)
	w.RunUntilIdle()
	other := w.N.Worker(w.ID, 2)
	other.Lease(0)
	shardtest.WantRecords(t, "after the release", other.Credit(2), shardtest.Records(1, 0, 2))
}

func TestDiskThatStaysFullCausesOneRebuild(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	for _, durability := range []string{"sync", "batch", "none"} {
		n, id := shardtest.NewQueue(t, 100, "durability", durability)
		n.Own(id, "readers", 1)
		w := n.Worker(id, 1)
		w.Lease(0)
		w.Take(n.LoseWriteTo(mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Count: -1,
			Err: core.ErrDiskFull}, id))
		w.Lease(0)
		rollbacks := n.Machines[0].Counts().RolledBack
		for offset := range int64(60) {
			shardtest.WantRecords(t, durability, w.Credit(1), shardtest.Records(1, offset, offset+1))
			w.Ack(1, offset, offset+1)
			n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1, Offset: offset})
			w.Wait(time.Second)
		}
		if now := n.Machines[0].Counts().RolledBack; now != rollbacks || len(w.Errors) != 1 {
			t.Errorf("%s: %d more rollbacks, and the worker gets %v", durability, now-rollbacks, w.Errors)
		}
	}
}
