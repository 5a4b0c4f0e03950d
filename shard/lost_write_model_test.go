package shard_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// lossyQueue runs a producer, a consumer and a worker on one partition while its writes fail.
type lossyQueue struct {
	*shardtest.Node
	id       core.PartitionID
	dice     *rand.Rand
	worker   *shardtest.Worker
	leasing  bool
	messages int
	requests uint64
	pending  map[uint64]func(mail.Response) // by request ID
	slabs    int                            // of produces, not released yet
	finished map[int64]bool                 // offsets whose ack or reject was confirmed
}

// Put counts a released slab.
func (q *lossyQueue) Put(*core.Slab) { q.slabs-- }

// send sends a request, which must get exactly one response.
func (q *lossyQueue) send(r mail.Request, then func(mail.Response)) {
	q.requests++
	r.ID = shardtest.LeaseID + q.requests
	q.pending[r.ID] = then
	q.Send(&r)
}

// produce sends a message with an ID, and again after each error. Large messages bypass the journal.
func (q *lossyQueue) produce(number, size int) {
	var b proto.BatchBuilder
	b.UseAttributes()
	a := proto.Attributes{ID: fmt.Append(nil, number), Priority: uint8(number % 2)}
	_ = b.Append(&proto.Record{Key: a.ID, Value: make([]byte, size), Headers: a.AppendHeaders(nil, nil)})
	batch, _ := b.Build()
	r := q.ProduceBatch(q.id, batch)
	r.Slab = core.NewSlab(r.Slab.Bytes, q).Issue()
	q.slabs++
	q.send(r, func(a mail.Response) {
		if a.Err != nil {
			q.produce(number, 8)
		}
	})
}

// work runs the worker: it subscribes if necessary, and settles the jobs that have arrived. It
// rejects every third job and acks the others.
func (q *lossyQueue) work() {
	w := q.worker
	if !q.leasing || len(w.Errors) > 0 {
		q.leasing, w.Errors = true, nil
		r := w.Request(mail.RequestLease)
		r.Body = &mail.Lease{Group: "g", Member: w.Name, Owner: 1}
		q.Send(&r)
		r = w.Request(mail.RequestLeaseCredit)
		r.Records = 1000
		q.Send(&r)
	}
	for _, d := range w.NewDeliveries() {
		outcome := proto.SettlementAck
		if d.Offset%3 == 0 {
			outcome = proto.SettlementReject
		}
		r := w.Request(mail.RequestSettle)
		r.Body = &mail.Settle{Group: "g", Member: w.Name,
			Ranges: []proto.SettledRange{shardtest.Outcome(outcome, d.Attempt, d.Offset, d.Offset+1)}}
		q.send(r, func(a mail.Response) {
			if a.Err == nil && a.Body.(*proto.SettleResponse).Ranges[0].Settled == 1 {
				q.finished[d.Offset] = true
			}
		})
	}
}

// turn advances the clock, runs one turn and handles its responses.
func (q *lossyQueue) turn(elapsed time.Duration) {
	q.Clock.Advance(elapsed)
	q.Turn()
	known := len(q.worker.Got)
	responses := q.worker.Take(q.Responses())
	for _, d := range q.worker.Got[known:] {
		if q.finished[d.Offset] {
			q.T.Fatalf("offset %d is delivered after it was finished", d.Offset)
		}
	}
	for _, a := range responses {
		then := q.pending[a.ID]
		switch {
		case a.ID == shardtest.LeaseID:
			q.leasing = a.Err == nil
		case then == nil:
			q.T.Fatalf("unexpected response %+v", a)
		default:
			delete(q.pending, a.ID)
			then(a)
		}
	}
}

func (q *lossyQueue) step() {
	switch q.dice.IntN(12) {
	case 0:
		q.Disks[0].Dir.FS.Inject(&mem.Fault{Path: "topics/*", Count: 1,
			Kind: []core.DiskOpKind{core.DiskWrite, core.DiskSync}[q.dice.IntN(2)]})
		q.produce(q.messages, 600<<10)
		q.messages++
	case 1, 2, 3:
		q.produce(q.messages, 8)
		q.messages++
	case 4:
		q.send(mail.Request{Kind: mail.RequestGroupOffset, Partition: q.id, LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1,
				Offset: int64(q.Owner(q.id).Parts(q.id).HighWatermark())}}, func(mail.Response) {})
	case 5, 6, 7:
		q.work()
	default:
		q.turn(time.Duration(q.dice.IntN(200)) * time.Millisecond)
	}
}

func TestLostWritesUnderLoad(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
	for seed := range uint64(12) {
		durability := []string{"sync", "batch", "none"}[seed%3]
		attempts := []string{"durable", "relaxed"}[seed/3%2]
		priorities := strconv.Itoa(int(1 + seed/6%2))
		t.Run(fmt.Sprint(seed, " ", durability, " ", attempts), func(t *testing.T) {
			n := shardtest.New(t, 1)
			dead := n.Create("dead", 1).Partitions[0].ID
			id := n.Create("jobs", 1, "durability", durability, "queue.attempts", attempts,
				"queue.priorities", priorities, "queue.max.deliveries", "100",
				"dead.letter.topic", "dead", "dedup.window.ms", "3600000").Partitions[0].ID
			n.Own(id, "readers", 1)
			q := &lossyQueue{Node: n, id: id, dice: rand.New(rand.NewPCG(seed, 0)), worker: n.Worker(id, 1),
				pending: map[uint64]func(mail.Response){}, finished: map[int64]bool{}}
			for range 150 {
				q.step()
			}
			n.Disks[0].Dir.FS.ClearFaults()
			for range 300 {
				q.work()
				q.turn(500 * time.Millisecond)
			}
			q.check(dead, durability == "sync")
		})
	}
}

// check verifies the state once the faults have ended and all jobs are finished.
func (q *lossyQueue) check(dead core.PartitionID, lossless bool) {
	t, m := q.T, q.Machines[0]
	if m.Counts().RolledBack == 0 {
		t.Fatal("no write has failed")
	}
	if len(q.pending) > 0 || m.Memory.Pending != 0 || m.Memory.Responses != 0 {
		t.Fatalf("%d requests have no response, and the memory in use is %+v", len(q.pending), m.Memory)
	}
	served := m.Partitions()[q.id].AppendState(nil)
	if committed := m.CommittedState(q.id); !bytes.Equal(served, committed) {
		t.Fatalf("the serving state is\n%x, but the committed state is\n%x", served, committed)
	}
	stored, rejected := map[string]bool{}, map[string]bool{}
	for _, r := range q.ReadAll(q.id) {
		if stored[string(r.Key)] {
			t.Fatalf("message %s is stored twice", r.Key)
		}
		if stored[string(r.Key)] = true; r.Offset%3 == 0 {
			rejected[string(r.Key)] = true
		}
	}
	if lossless && len(stored) != q.messages {
		t.Fatalf("%d of %d messages are stored", len(stored), q.messages)
	}
	end := int64(m.Parts(q.id).HighWatermark())
	q.worker.WantState(end, end, 0, 0, 0, 0)
	for _, r := range q.ReadAll(dead) {
		if !rejected[string(r.Key)] {
			t.Fatalf("message %s is dead-lettered twice, or was not rejected", r.Key)
		}
		delete(rejected, string(r.Key))
	}
	if len(rejected) > 0 {
		t.Fatalf("messages %v were rejected but not dead-lettered", rejected)
	}
	if q.Stop(); q.slabs != 0 {
		t.Fatalf("%d slabs were not released", q.slabs)
	}
	q.Restart(q.Disks[0].Dir.FS.Kill(1))
	if got := q.Machines[0].CommittedState(q.id); !bytes.Equal(got, served) {
		t.Fatalf("after a restart the state is\n%x, want\n%x", got, served)
	}
}
