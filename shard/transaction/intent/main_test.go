package intent_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

// fixture is a node with two shards. The test acts as a coordinator on the shard that does not have
// the data partition, so that it decides when and how joins are answered.
type fixture struct {
	*shardtest.Node
	t           *testing.T
	topic       *core.Topic
	id          core.PartitionID
	coordinator core.PartitionNumber

	automatic bool           // joins are granted at once
	pending   []mail.Message // unanswered join requests
	joins     []mail.Join    // every join that was sent, not counting resent requests
	seen      map[uint64]bool
	markers   map[uint64][]proto.Code // the responses to each request for markers
	requests  uint64
}

const firstMarkerRequest = 1 << 20

func setUp(t *testing.T, settings ...string) *fixture {
	f := &fixture{Node: shardtest.New(t, 2), t: t, automatic: true, seen: map[uint64]bool{},
		markers: map[uint64][]proto.Code{}, requests: firstMarkerRequest}
	f.topic = f.Create("orders", 3, settings...)
	f.id = f.topic.Partitions[0].ID
	if a := f.One(mail.Request{Kind: mail.RequestAdmin, Body: &mail.CreateTransactionsTopic{}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	for f.Owner(f.coordinatorID()) == f.Owner(f.id) {
		f.coordinator++
	}
	f.Intercept = f.intercept
	return f
}

func (f *fixture) coordinatorID() core.PartitionID {
	return f.View.TopicByName(core.TransactionsTopic).Partitions[f.coordinator].ID
}

func (f *fixture) intercept(m *mail.Message) bool {
	if _, ours := f.markers[m.RequestID]; ours && m.Kind == mail.MessageResponse {
		f.markers[m.RequestID] = append(f.markers[m.RequestID], m.Code)
		return true
	}
	if m.Kind == mail.MessageJoinTransaction && !f.seen[m.RequestID] {
		joins, _ := mail.ParseJoins(m.Body)
		if joins[0].IsOwnerCheck() {
			f.confirmOwners(m, len(joins))
			return true
		}
		f.seen[m.RequestID], f.pending, f.joins = true, append(f.pending, *m), append(f.joins, joins...)
	}
	return m.Kind == mail.MessageJoinTransaction
}

// confirmOwners responds to a request with owner checks, which are tested with a real coordinator.
func (f *fixture) confirmOwners(m *mail.Message, checks int) {
	f.Owner(f.id).RespondToRPC(m.From, m.RequestID,
		mail.Message{Body: bytes.Repeat([]byte{byte(mail.OwnerConfirmed)}, checks)})
}

// respondToJoins gives all pending joins the same result.
func (f *fixture) respondToJoins(result mail.JoinResult) {
	pending := f.pending
	f.pending = nil
	for _, m := range pending {
		joins, _ := mail.ParseJoins(m.Body)
		body := []byte(strings.Repeat(string(rune(result)), len(joins)))
		f.Owner(f.id).Message(&mail.Message{Kind: mail.MessageResponse, RequestID: m.RequestID, Body: body})
	}
	f.RunUntilIdle()
}

func (f *fixture) run() {
	if f.RunUntilIdle(); f.automatic {
		f.respondToJoins(mail.JoinGranted)
	}
}

func (f *fixture) pass(d time.Duration) {
	f.Clock.Advance(d)
	f.run()
}

func (f *fixture) producer(counter int64) core.Producer {
	return core.Producer{ID: core.TransactionalProducer(f.coordinator, counter)}
}

// request returns a transactional produce of two records.
func (f *fixture) request(p core.Producer, sequence int32) mail.Request {
	return f.requestFor(p, f.Batch(shardtest.BatchSpec{Records: 2, Value: 10, Producer: int64(p.ID),
		Epoch: p.Epoch, Sequence: sequence, Timestamp: shardtest.Start.UnixMilli()}))
}

func (f *fixture) requestFor(p core.Producer, batch proto.Batch) mail.Request {
	r := f.ProduceBatch(f.id, batch)
	r.Body = &mail.Transaction{ID: "billing", Producer: p}
	return r
}

func (f *fixture) send(requests ...mail.Request) []mail.Response {
	for i := range requests {
		f.Send(&requests[i])
	}
	f.run()
	return f.Responses()
}

// expect checks that there is one response for each code.
func (f *fixture) expect(responses []mail.Response, codes ...proto.Code) []mail.Response {
	f.t.Helper()
	if len(responses) != len(codes) {
		f.t.Fatalf("got %d responses, want %v: %+v", len(responses), codes, responses)
	}
	for i, a := range responses {
		if a.Err == nil && codes[i] != proto.CodeNone || a.Err != nil && a.Err.Code != codes[i] {
			f.t.Fatalf("response %d has error %v, want %v", i, a.Err, codes[i])
		}
	}
	return responses
}

func (f *fixture) produce(p core.Producer, sequence int32) mail.Response {
	f.t.Helper()
	return f.expect(f.send(f.request(p, sequence)), proto.CodeNone)[0]
}

func (f *fixture) plain() { shardtest.ProduceN(f.Node, f.id, 1, 1, 10) }

// lastIntent returns the intent of a producer's latest join.
func (f *fixture) lastIntent(p core.Producer) core.IntentID {
	f.t.Helper()
	for i := len(f.joins) - 1; i >= 0; i-- {
		if f.joins[i].Intent.Producer == p {
			return f.joins[i].Intent
		}
	}
	f.t.Fatalf("producer %v has not joined", p)
	return core.IntentID{}
}

// sendDecision sends a request for a marker without running the node.
func (f *fixture) sendDecision(d mail.Decision) *mail.Message {
	f.requests++
	f.markers[f.requests] = nil
	m := &mail.Message{Kind: mail.MessageEndIntents, From: f.Owner(f.coordinatorID()).Address(),
		RequestID: f.requests, Partition: f.id, Body: d.Append(nil)}
	f.Owner(f.id).Message(m)
	return m
}

func (f *fixture) decide(d mail.Decision) {
	f.t.Helper()
	m := f.sendDecision(d)
	f.run()
	f.expectMarker(m, proto.CodeNone)
}

func (f *fixture) expectMarker(m *mail.Message, code proto.Code) {
	f.t.Helper()
	if got := f.markers[m.RequestID]; len(got) != 1 || got[0] != code {
		f.t.Fatalf("the marker's responses are %v, want one with %v", got, code)
	}
}

func (f *fixture) decision(p core.Producer, commit bool) mail.Decision {
	f.t.Helper()
	return mail.Decision{Commit: commit, Intents: []core.IntentID{f.lastIntent(p)}}
}

func (f *fixture) end(p core.Producer, commit bool) {
	f.t.Helper()
	f.decide(f.decision(p, commit))
}

func (f *fixture) partition() shard.Parts { return f.Owner(f.id).Parts(f.id) }

func (f *fixture) expectStable(want core.Offset) {
	f.t.Helper()
	if got := f.partition().StableOffset(); got != want {
		f.t.Fatalf("the stable offset is %d, want %d", got, want)
	}
}

func (f *fixture) expectAborted(p core.Producer, offset core.Offset, want bool) {
	f.t.Helper()
	if got := f.partition().Transactions.Aborted().Hides(p.ID, offset); got != want {
		f.t.Fatalf("offset %d is aborted: %t, want %t", offset, got, want)
	}
}

// stopWithStateFile stops the node. It first pads the log with entries that take no offsets, until
// the shutdown moves the log to a segment and writes a state file.
func (f *fixture) stopWithStateFile() {
	f.t.Helper()
	m := f.Owner(f.id)
	before := m.Snapshot().Store.StatesWritten
	for range 12 {
		_, err := f.partition().Replica.AppendControl(format.FrameNoop, make([]byte, 100<<10),
			core.DurabilitySync)
		if f.RunUntilIdle(); err != nil {
			f.t.Fatal(err)
		}
	}
	if f.Stop(); m.Snapshot().Store.StatesWritten == before {
		f.t.Fatal("no state file was written")
	}
}

// restart simulates a power loss, after which the log is replayed. With clean set, the partition
// starts from a state file instead.
func (f *fixture) restart(clean bool) {
	f.t.Helper()
	if clean {
		f.stopWithStateFile()
	}
	f.pending = nil
	f.Clock.Advance(time.Millisecond) // the restarted shards derive their request IDs from the clock
	shardtest.PowerLoss(f.Node)
	f.run()
}
