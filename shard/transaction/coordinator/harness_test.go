package coordinator_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/shardtest"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
)

// world is a node with one transactional ID under test. Its partitions are on another shard than the
// ID's coordinator, so that a test can watch and drop the messages between them.
type world struct {
	*shardtest.Node
	t          *testing.T
	id         string
	home       core.PartitionID // the coordinator's
	a, b       core.PartitionID
	producer   core.Producer
	connection mail.ConnRef // of an SDK

	down      map[core.PartitionID]bool // partitions that get no markers
	markers   []mail.Message            // all that were sent
	responses []mail.Message            // to the test's own RPCs
	rpcs      uint64
	log       bytes.Buffer
}

const (
	timeout = 30 * time.Second
	sdkID   = "~alice/x"
	// testRPCs is above the ID of any RPC that a shard sends.
	testRPCs = 1 << 63
)

// newWorld starts a node and initializes an ID from connection 1.
func newWorld(t *testing.T, id string) *world {
	w := &world{Node: shardtest.New(t, 2), t: t, id: id, down: map[core.PartitionID]bool{},
		connection: mail.ConnRef{Slot: 1, Serial: 1}}
	if a := w.Admin(&mail.CreateTransactionsTopic{}); a.Err != nil {
		t.Fatal(a.Err)
	}
	w.home = w.View.TopicByName(core.TransactionsTopic).Partitions[w.number(id)].ID
	partitions := slices.DeleteFunc(slices.Clone(w.Create("t", 8).Partitions),
		func(p core.TopicPartition) bool { return w.Owner(p.ID) == w.machine() })
	w.a, w.b = partitions[0].ID, partitions[1].ID
	w.Intercept = w.intercept
	w.machine().Ports.Log = slog.New(slog.NewTextHandler(&w.log, nil))
	w.producer = w.ok(initialize(1)).Producer
	return w
}

func (w *world) number(id string) uint32 {
	return proto.TransactionCoordinator(id, core.TransactionsPartitions)
}

// neighbors returns n other IDs with the same coordinator, in order.
func (w *world) neighbors(prefix string, n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if id := fmt.Sprintf("%s%07d", prefix, i); w.number(id) == w.number(w.id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (w *world) machine() *shard.Machine  { return w.Owner(w.home) }
func (w *world) stats() coordinator.Stats { return w.machine().Snapshot().Transactions }
func (w *world) frames() core.Index       { return w.machine().Parts(w.home).Replica.LastIndex() }

func (w *world) intercept(m *mail.Message) bool {
	switch {
	case m.Kind == mail.MessageEndIntents:
		w.markers = append(w.markers, *m)
		return w.down[m.Partition]
	case m.Kind == mail.MessageResponse && m.RequestID >= testRPCs:
		w.responses = append(w.responses, *m)
		return true
	}
	return false
}

func (w *world) wait(d time.Duration) {
	w.Clock.Advance(d)
	w.RunUntilIdle()
}

// recover lets all partitions get their markers.
func (w *world) recover() {
	clear(w.down)
	w.wait(5100 * time.Millisecond)
}

func (w *world) crash() { w.Crash(1, mem.CrashOptions{}) }

type command = mail.TransactionCommand

func from(connection uint64) mail.Origin { return mail.Origin{Node: 1, Connection: connection} }

func initialize(connection uint64) command {
	return command{Op: mail.TransactionInit, Timeout: timeout, Client: "app", Origin: from(connection)}
}

func (w *world) add(connection uint64, partitions ...core.PartitionID) command {
	return command{Op: mail.TransactionAdd, Producer: w.producer, Partitions: partitions, Origin: from(connection)}
}

// endOld is EndTxn up to version 4.
func (w *world) endOld(connection uint64, commit bool) command {
	return command{Op: mail.TransactionEnd, Producer: w.producer, Commit: commit, Origin: from(connection)}
}

// end is END_TRANSACTION, or EndTxn from version 5.
func (w *world) end(commit bool) command {
	return command{Op: mail.TransactionEnd, Producer: w.producer, Commit: commit, NewEpoch: true, Origin: from(1)}
}

func (w *world) request(c command) *mail.Request {
	if c.ID == "" && c.Op != mail.TransactionList {
		c.ID = w.id
	}
	c.View, c.Native = w.View, c.Native || proto.IsSDKTransactionalID(w.id) && proto.IsSDKTransactionalID(c.ID)
	return &mail.Request{Kind: mail.RequestTransaction, Partition: w.home, Conn: w.connection, Body: &c}
}

func (w *world) result(a mail.Response) *mail.TransactionResult {
	if a.Err != nil {
		return &mail.TransactionResult{Err: a.Err}
	}
	return a.Body.(*mail.TransactionResult)
}

// expect sends a command and checks the code of its response.
func (w *world) expect(c command, want proto.Code) *mail.TransactionResult {
	w.t.Helper()
	return w.check(w.One(*w.request(c)), want)
}

func (w *world) check(a mail.Response, want proto.Code) *mail.TransactionResult {
	w.t.Helper()
	r := w.result(a)
	if r.Err == nil && want != proto.CodeNone || r.Err != nil && r.Err.Code != want {
		w.t.Fatalf("got %v, want %v", r.Err, want)
	}
	return r
}

// late checks the response to an earlier command, which must be the only new response.
func (w *world) late(want proto.Code) *mail.TransactionResult {
	w.t.Helper()
	responses := w.Responses()
	if len(responses) != 1 {
		w.t.Fatalf("got %d responses, want one", len(responses))
	}
	return w.check(responses[0], want)
}

func (w *world) ok(c command) *mail.TransactionResult {
	w.t.Helper()
	return w.expect(c, proto.CodeNone)
}

// waits sends a command that must get no response yet.
func (w *world) waits(c command) {
	w.t.Helper()
	if responses := w.Ask(*w.request(c)); len(responses) > 0 {
		w.t.Fatalf("got the response %+v, want none yet", w.result(responses[0]))
	}
}

func (w *world) describe() proto.TransactionInfo {
	w.t.Helper()
	return w.ok(command{Op: mail.TransactionDescribe}).Transactions[0]
}

func (w *world) expectState(want proto.TransactionState) {
	w.t.Helper()
	if got := w.describe().State; got != want {
		w.t.Fatalf("the ID's state is %v, want %v", got, want)
	}
}

// send sends an RPC to the coordinator from the other shard.
func (w *world) send(kind mail.MessageKind, body []byte) {
	w.machine().ReadClock()
	w.machine().Message(&mail.Message{Kind: kind, From: w.Owner(w.a).Address(), RequestID: testRPCs + w.rpcs,
		Partition: w.home, Body: body})
}

func (w *world) rpc(kind mail.MessageKind, body []byte) mail.Message {
	w.t.Helper()
	w.responses = nil
	w.rpcs++
	w.send(kind, body)
	if w.RunUntilIdle(); len(w.responses) != 1 {
		w.t.Fatalf("got %d responses to an RPC, want one", len(w.responses))
	}
	return w.responses[0]
}

// run returns the join for a made-up run of the current producer.
func (w *world) run(partition core.PartitionID, index core.Index) mail.Join {
	return mail.Join{Intent: core.IntentID{Producer: w.producer, Term: 1, Index: index}, Partition: partition,
		Kind: core.IntentRun, Number: -1, First: core.Offset(index), TransactionalID: w.id}
}

// join sends joins in one request, and checks that all have the same result.
func (w *world) join(want mail.JoinResult, joins ...mail.Join) {
	w.t.Helper()
	var body []byte
	for _, j := range joins {
		body = j.Append(body)
	}
	if got := w.rpc(mail.MessageJoinTransaction, body).Body; !bytes.Equal(got, bytes.Repeat([]byte{byte(want)}, len(joins))) {
		w.t.Fatalf("the results of %d joins are %v, want %d", len(joins), got[:min(len(got), 10)], want)
	}
}

func (w *world) askNumber(origin mail.Origin) mail.Message {
	w.t.Helper()
	q := mail.NumberQuery{Transaction: mail.Transaction{ID: w.id, Producer: w.producer}, Origin: origin}
	return w.rpc(mail.MessageTransactionNumber, q.Append(nil))
}
