package native

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// testTransaction returns a reference whose producer ID matches its name's coordinator.
func testTransaction() *proto.TransactionRef {
	coordinator := proto.TransactionCoordinator("~/name", core.TransactionsPartitions)
	return &proto.TransactionRef{Name: "name", ProducerEpoch: 3,
		ProducerID: int64(core.TransactionalProducer(core.PartitionNumber(coordinator), 5))}
}

func transactionalProduce(t tb, ref *proto.TransactionRef) *proto.ProduceRequest {
	m := produce(0, testBatch(t, 2, 10))
	proto.Batch(m.Batch).SetProducer(ref.ProducerID, ref.ProducerEpoch, 0)
	m.Transaction = ref
	return m
}

func transactionalSettle(ref *proto.TransactionRef, outcome proto.Settlement) *proto.SettleRequest {
	return &proto.SettleRequest{Group: "g", MemberID: "m", TopicID: topicA, Transaction: ref,
		Ranges: []proto.SettledRange{{NextOffset: 1, Attempt: 1, Outcome: outcome}}}
}

func transactionalCommit(ref *proto.TransactionRef, seek bool) *proto.CommitOffsetRequest {
	return &proto.CommitOffsetRequest{Group: "g", Seek: seek, Transaction: ref,
		Items: []proto.CommitOffsetItem{{TopicID: topicA}}}
}

func (b *bench) addTransactionsTopic() {
	b.view.topics = append(b.view.topics,
		testTopic(core.TopicID{8}, core.TransactionsTopic, core.TransactionsPartitions, 300))
}

func TestWritesCarryTheirTransaction(t *testing.T) {
	ref := testTransaction()
	want := mail.Transaction{ID: "~anonymous/name",
		Producer: core.Producer{ID: core.ProducerID(ref.ProducerID), Epoch: 3}}
	for _, m := range []proto.Message{transactionalProduce(t, ref), transactionalCommit(ref, false),
		transactionalSettle(ref, proto.SettlementAck)} {
		frame := proto.AppendFrame(nil, 2, m)
		for _, step := range []int{1, 40, len(frame)} {
			b := newBench(t, benchOptions{})
			b.shards[0].keep, b.shards[0].mute = true, true
			s, _ := b.connect()
			for piece := range slices.Chunk(frame, step) {
				b.receive(s, piece)
			}
			b.receive(s, proto.AppendFrame(nil, 3, produce(0, testBatch(t, 1, 1))))
			b.run()
			seen := b.shards[0].seen
			if len(seen) != 2 || seen[1].Body != nil {
				t.Fatalf("%v in pieces of %d: the shard got %+v", m.Command(), step, seen)
			}
			got, _ := seen[0].Body.(*mail.Transaction)
			switch body := seen[0].Body.(type) {
			case *mail.CommittedOffset:
				got = body.Transaction
			case *mail.Settle:
				got = body.Transaction
			}
			if got == nil || *got != want {
				t.Errorf("%v in pieces of %d: got %+v, want %+v", m.Command(), step, got, want)
			}
		}
	}
}

func TestInvalidTransactionRequestsReachNoShard(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.addTransactionsTopic()
	b.shards[0].keep = true
	s, c := b.connect()
	ref, foreign, unacknowledged := testTransaction(), testTransaction(), transactionalProduce(t, testTransaction())
	foreign.ProducerID ^= 1 // from another coordinator
	unacknowledged.Acks = proto.AcksNone
	for i, x := range []struct {
		request proto.Message
		want    proto.Code
	}{
		{&proto.InitTransactionRequest{}, proto.CodeInvalidName},
		{&proto.InitTransactionRequest{Name: "user:other/name"}, proto.CodeInvalidName},
		{&proto.InitTransactionRequest{Name: strings.Repeat("n", 65)}, proto.CodeInvalidName},
		{&proto.InitTransactionRequest{Name: "a\nb"}, proto.CodeInvalidName},
		{&proto.EndTransactionRequest{Transaction: proto.TransactionRef{Name: "name"}},
			proto.CodeUnknownTransaction},
		{&proto.AbortTransactionRequest{}, proto.CodeInvalidName},
		{&proto.DescribeTransactionsRequest{Partition: 16}, proto.CodeInvalidRequest},
		{unacknowledged, proto.CodeInvalidRequest},
		{transactionalProduce(t, foreign), proto.CodeUnknownTransaction},
		{transactionalCommit(ref, true), proto.CodeInvalidRequest},
		{transactionalCommit(foreign, false), proto.CodeUnknownTransaction},
		{transactionalSettle(ref, proto.SettlementNack), proto.CodeInvalidRequest},
		{transactionalSettle(foreign, proto.SettlementAck), proto.CodeUnknownTransaction},
	} {
		wantError(t, b.ask(s, c, uint64(10+i), x.request), uint64(10+i), x.want)
	}
	if seen := b.shards[0].seen; len(seen) > 0 {
		t.Errorf("the shard got %+v", seen)
	}
}

func TestOnlyInitCreatesTheTransactionsTopic(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.shards[0].keep = true
	s, c := b.connect()
	decode(t, b.ask(s, c, 2, &proto.DescribeTransactionsRequest{}), &proto.DescribeTransactionsResponse{})
	wantError(t, b.ask(s, c, 3, &proto.EndTransactionRequest{Transaction: *testTransaction()}), 3,
		proto.CodeUnknownTransaction)
	c.sent = nil
	b.receive(s, proto.AppendFrame(nil, 4, &proto.InitTransactionRequest{Name: "name"}))
	b.addTransactionsTopic()
	b.run()
	if got := decode(t, frames(t, c.sent), &proto.InitTransactionResponse{}); got.ProducerEpoch != 1 {
		t.Errorf("got %+v, want the coordinator's epoch 1", got)
	}
	s.conn.OnClose()
	b.run()
	var kinds []mail.RequestKind
	for _, q := range b.shards[0].seen {
		kinds = append(kinds, q.Kind)
	}
	want := []mail.RequestKind{mail.RequestAdmin, mail.RequestTransaction, mail.RequestDisconnect}
	if !slices.Equal(kinds, want) {
		t.Errorf("the shard got %v, want %v", kinds, want)
	}
}

func TestOperatorsAbortIsLogged(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.addTransactionsTopic()
	log := b.logged()
	s, c := b.connect()
	wantError(t, b.ask(s, c, 2, &proto.AbortTransactionRequest{TransactionalID: "unknown"}), 2,
		proto.CodeUnknownTransaction)
	decode(t, b.ask(s, c, 3, &proto.AbortTransactionRequest{TransactionalID: "billing"}),
		&proto.AbortTransactionResponse{})
	if got := log(); len(got) != 1 || got[0]["msg"] != "a transaction was aborted" ||
		got[0]["transaction"] != "billing" {
		t.Errorf("the log has %v, want only the abort of billing", got)
	}
}
