package shardtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Delivered is one record as a worker received it.
type Delivered struct {
	Offset  int64
	Attempt uint32
}

// Worker is a member of a queue group on a connection of its own.
type Worker struct {
	N        *Node
	Name     string
	Group    string // "g" by default
	Conn     mail.ConnRef
	ID       core.PartitionID
	Got      []Delivered
	Last     []Delivered    // those marked as a last attempt
	Errors   []*proto.Error // errors that ended delivery
	More     int            // how often records were available without credit
	Recalled uint32         // credit returned by a recall
	Full     bool           // keep batches instead of returning them
	Kept     []*mail.Batches
	Sent     int // bytes of batches

	ReceivedEnd int64 // for its next LEASE
}

// LeaseID names the lease subscription of every worker.
const LeaseID = 77

// Worker returns the worker for a connection slot.
func (n *Node) Worker(id core.PartitionID, slot uint32) *Worker {
	return &Worker{N: n, Name: fmt.Sprint("m", slot), Conn: mail.ConnRef{Slot: slot, Serial: 1},
		ID: id, Group: "g"}
}

// Request returns a request on the worker's connection.
func (w *Worker) Request(kind mail.RequestKind) mail.Request {
	return mail.Request{Kind: kind, Conn: w.Conn, ID: LeaseID, Partition: w.ID, LeaderEpoch: -1}
}

// Take consumes the worker's lease responses, and returns all other responses.
func (w *Worker) Take(responses []mail.Response) (others []mail.Response) {
	w.N.T.Helper()
	for _, a := range responses {
		switch {
		case a.Kind != mail.ResponseLeased && a.Kind != mail.ResponseLeaseCredit || a.Conn != w.Conn:
			others = append(others, a)
			continue
		case a.Kind == mail.ResponseLeaseCredit:
			w.Recalled += a.Records
		case a.Err != nil:
			w.Errors = append(w.Errors, a.Err)
			continue
		default:
			w.leased(a)
		}
		if a.More {
			w.More++
		}
	}
	return others
}

// leased handles a delivery that was pushed to the worker, and checks that its batches contain
// every leased record.
func (w *Worker) leased(a mail.Response) {
	w.N.T.Helper()
	there := map[int64]bool{}
	for _, r := range RecordsIn(w.N.T, a.Batches) {
		there[r.Offset] = true
	}
	records, previous := uint32(0), int64(-1)
	body := a.Body.(*mail.Leased)
	for _, r := range body.Ranges {
		if r.BaseOffset < previous || r.NextOffset <= r.BaseOffset {
			w.N.T.Fatalf("ranges %+v", body.Ranges)
		}
		previous = r.NextOffset
		for o := r.BaseOffset; o < r.NextOffset; o++ {
			if !there[o] {
				w.N.T.Fatalf("record %d is leased and in no batch", o)
			}
			w.Got = append(w.Got, Delivered{o, r.Attempt})
			if r.Last {
				w.Last = append(w.Last, Delivered{o, r.Attempt})
			}
			records++
		}
	}
	if records != body.Records || body.TimeoutMillis == 0 {
		w.N.T.Fatalf("%d records in %+v", records, body)
	}
	w.Sent += a.Batches.Bytes
	if w.Full {
		w.Kept = append(w.Kept, a.Batches)
		return
	}
	w.N.ReturnBatches(w.ID, a.Batches)
}

// RunUntilIdle runs turns until the node is idle, consumes the worker's lease responses, and
// returns the others.
func (w *Worker) RunUntilIdle() []mail.Response {
	w.N.T.Helper()
	w.N.RunUntilIdle()
	others := w.Take(w.N.Responses())
	w.N.RunUntilIdle()
	return append(others, w.Take(w.N.Responses())...)
}

// TryLease sends a LEASE for records from start, and returns its error.
func (w *Worker) TryLease(owner int64, start core.Offset) *proto.Error {
	w.N.T.Helper()
	r := w.Request(mail.RequestLease)
	r.Body = &mail.Lease{Group: w.Group, Member: w.Name, Owner: owner, Start: start, ReceivedEnd: w.ReceivedEnd}
	w.N.Send(&r)
	others := w.RunUntilIdle()
	if len(others) != 1 || others[0].Kind != mail.ResponseLease {
		w.N.T.Fatalf("a LEASE is answered with %+v", others)
	}
	return others[0].Err
}

// Lease is like TryLease, but fails the test on an error.
func (w *Worker) Lease(start core.Offset) {
	w.N.T.Helper()
	if err := w.TryLease(1, start); err != nil {
		w.N.T.Fatal(err)
	}
}

// Credit grants credit for more records, and returns the new deliveries.
func (w *Worker) Credit(records uint32) []Delivered {
	w.N.T.Helper()
	r := w.Request(mail.RequestLeaseCredit)
	r.Records = records
	w.N.Send(&r)
	if others := w.RunUntilIdle(); len(others) > 0 {
		w.N.T.Fatalf("credit is answered with %+v", others)
	}
	return w.NewDeliveries()
}

// NewDeliveries returns the deliveries since the last call.
func (w *Worker) NewDeliveries() []Delivered {
	got := w.Got
	w.Got = nil
	return got
}

// Wait advances the clock and returns the new deliveries.
func (w *Worker) Wait(d time.Duration) []Delivered {
	w.N.T.Helper()
	for range 4 { // timers fire up to a tick late, and a window is scanned every 10 ms
		w.N.Clock.Advance(d / 4)
		w.RunUntilIdle()
	}
	w.N.Clock.Advance(20 * time.Millisecond)
	w.RunUntilIdle()
	return w.NewDeliveries()
}

// TrySettle sends a SETTLE and returns its results.
func (w *Worker) TrySettle(ranges ...proto.SettledRange) ([]proto.SettledResult, *proto.Error) {
	w.N.T.Helper()
	r := w.Request(mail.RequestSettle)
	r.ID, r.Body = 5, &mail.Settle{Group: w.Group, Member: w.Name, Ranges: ranges}
	w.N.Send(&r)
	others := w.RunUntilIdle()
	if len(others) != 1 {
		w.N.T.Fatalf("a SETTLE is answered with %+v", others)
	}
	if others[0].Err != nil {
		return nil, others[0].Err
	}
	return others[0].Body.(*proto.SettleResponse).Ranges, nil
}

// MustSettle is like TrySettle, but fails the test unless every outcome takes effect.
func (w *Worker) MustSettle(ranges ...proto.SettledRange) {
	w.N.T.Helper()
	results, err := w.TrySettle(ranges...)
	if err != nil {
		w.N.T.Fatal(err)
	}
	for i, r := range results {
		if r.Error.Code != proto.CodeNone ||
			int64(r.Settled) != ranges[i].NextOffset-ranges[i].BaseOffset {
			w.N.T.Fatalf("%+v: %+v", ranges[i], r)
		}
	}
}

// Outcome returns the settlement of a range of offsets.
func Outcome(o proto.Settlement, attempt uint32, base, next int64) proto.SettledRange {
	return proto.SettledRange{BaseOffset: base, NextOffset: next, Attempt: attempt, Outcome: o}
}

// Ack acknowledges records.
func (w *Worker) Ack(attempt uint32, base, next int64) {
	w.N.T.Helper()
	w.MustSettle(Outcome(proto.SettlementAck, attempt, base, next))
}

// Disconnect ends the worker's connection.
func (w *Worker) Disconnect() {
	w.N.Owner(w.ID).Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: w.Conn})
	w.N.RunUntilIdle()
}

// Describe returns the group's state in the partition.
func (w *Worker) Describe() proto.QueuePartition {
	w.N.T.Helper()
	r := w.Request(mail.RequestQueue)
	r.ID, r.Body = 6, w.Group
	w.N.Send(&r)
	others := w.RunUntilIdle()
	if len(others) != 1 || others[0].Err != nil {
		w.N.T.Fatalf("DESCRIBE_QUEUE is answered with %+v", others)
	}
	return *others[0].Body.(*proto.QueuePartition)
}

// WantState fails the test unless the group's state matches.
func (w *Worker) WantState(low, high int64, available, leased, delayed, dead uint64) {
	w.N.T.Helper()
	d := w.Describe()
	if d.LowOffset != low || d.HighOffset != high || d.Available != available ||
		d.Leased != leased || d.Delayed != delayed || d.Dead+d.Dying != dead {
		w.N.T.Fatalf("low %d, high %d, %d available, %d leased, %d delayed, %d dead; want %d, %d, %d, %d, %d, %d",
			d.LowOffset, d.HighOffset, d.Available, d.Leased, d.Delayed, d.Dead+d.Dying, low, high,
			available, leased, delayed, dead)
	}
	if s, _ := w.N.Owner(w.ID).Parts(w.ID).Offsets.Table.Get(w.Group); s.Offset != low &&
		dead == 0 || s.Offset < low {
		// The committed offset may skip past dead records.
		w.N.T.Fatalf("the committed offset is %d, low is %d", s.Offset, low)
	}
}

// Records returns the deliveries of a range of offsets in one attempt.
func Records(attempt uint32, base, next int64) (list []Delivered) {
	for o := base; o < next; o++ {
		list = append(list, Delivered{o, attempt})
	}
	return list
}

// WantRecords fails the test unless the deliveries match.
func WantRecords(t testing.TB, what string, got, want []Delivered) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// NewQueue returns a node with a single-partition topic that holds count records, five per batch.
func NewQueue(t testing.TB, count int, settings ...string) (*Node, core.PartitionID) {
	n := New(t, 1)
	id := n.Create("jobs", 1, settings...).Partitions[0].ID
	ProduceN(n, id, count/5, 5, 10)
	return n, id
}
