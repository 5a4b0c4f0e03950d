package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var testProducer = core.Producer{ID: core.TransactionalProducer(3, 1), Epoch: 4}

// newTransactionBench has the coordinators' topics, and a coordinator that accepts every command.
func newTransactionBench(t *testing.T) *bench {
	b := newMemoryBench(t)
	b.coordinator = func(*mail.TransactionCommand) mail.TransactionResult {
		return mail.TransactionResult{Producer: testProducer}
	}
	return b
}

// transactionalBatch returns a batch as a Kafka client sends it.
func transactionalBatch(t *testing.T, value string, producer core.Producer, marked bool) []byte {
	batch := proto.Batch(testBatch(t, value))
	batch.SetProducer(int64(producer.ID), producer.Epoch, 7)
	if marked {
		batch[22] |= 0x10
		binary.BigEndian.PutUint32(batch[17:], proto.CRC(batch[21:]))
	}
	return batch
}

func produceIn(id string, version int16, batch []byte) *kmsg.ProduceRequest {
	m := produce(version, acksAll, batch, 0)
	m.TransactionID = &id
	return m
}

func TestTransactionalBatchIsStoredWithoutKafkasBit(t *testing.T) {
	for _, size := range []int{1, 100_000} {
		for _, piece := range []int{13, 1 << 20} {
			b, value := newTransactionBench(t), strings.Repeat("v", size)
			next := core.Producer{ID: testProducer.ID, Epoch: 5}
			all := slices.Concat(request(1, produceIn("a", 11, transactionalBatch(t, value, testProducer, true))),
				request(2, produce(12, acksAll, testBatch(t, value), 0)),
				request(3, produceIn("b", 12, transactionalBatch(t, value, next, true))))
			for p := range slices.Chunk(all, piece) {
				b.receive(p)
			}
			b.run()
			if len(b.seen) != 3 || !bytes.Equal(b.logs[16][0], transactionalBatch(t, value, testProducer, false)) {
				t.Fatalf("%d bytes in pieces of %d: want three batches, the first without the bit and with a valid checksum", size, piece)
			}
			old, plain, modern := b.seen[0], b.seen[1], b.seen[2]
			if *old.Body.(*mail.Transaction) != (mail.Transaction{ID: "a", Producer: testProducer}) || plain.Body != nil ||
				*modern.Body.(*mail.Transaction) != (mail.Transaction{ID: "b", Producer: next}) {
				t.Errorf("the shard got the transactions %v, %v and %v", old.Body, plain.Body, modern.Body)
			}
			if !old.AnySequence || modern.AnySequence {
				t.Error("only an old client may start at any sequence")
			}
		}
	}
}

// After OUT_OF_ORDER_SEQUENCE, librdkafka would stop and Java would repeat the sequence forever.
func TestUnknownTransactionalProducerMustReinitialize(t *testing.T) {
	b := newTransactionBench(t)
	b.failing = proto.CodeUnknownProducer.Errorf("the producer is new to this partition")
	p := ask(b, produceIn("a", 9, transactionalBatch(t, "v", testProducer, true)),
		&kmsg.ProduceResponse{}).Topics[0].Partitions[0]
	if code(p.ErrorCode) != codeUnknownProducerID || p.LogStartOffset != 0 {
		t.Errorf("got error %d and log start offset %d, want %d and 0", p.ErrorCode, p.LogStartOffset,
			codeUnknownProducerID)
	}
	idempotent := produce(9, acksAll, transactionalBatch(t, "v", core.Producer{ID: 77}, false), 0)
	if got := codeOfPart(ask(b, idempotent, &kmsg.ProduceResponse{})); got != codeOutOfOrderSequence {
		t.Errorf("outside a transaction: got error %d, want %d", got, codeOutOfOrderSequence)
	}
}

func TestInvalidTransactionalBatchesAreRejected(t *testing.T) {
	good, idempotent := transactionalBatch(t, "v", testProducer, true), core.Producer{ID: 77}
	corrupt := bytes.Clone(good)
	corrupt[len(corrupt)-2]++
	leaderOnly := produceIn("a", 9, good)
	leaderOnly.Acks = acksLeader
	b := newTransactionBench(t)
	for name, c := range map[string]struct {
		request *kmsg.ProduceRequest
		want    code
	}{
		"no transactional ID":   {produce(9, acksAll, good, 0), codeInvalidRequest},
		"neither ID nor bit":    {produce(9, acksAll, transactionalBatch(t, "v", testProducer, false), 0), codeInvalidRequest},
		"no bit":                {produceIn("a", 9, transactionalBatch(t, "v", testProducer, false)), codeInvalidRecord},
		"only the bit":          {produce(9, acksAll, transactionalBatch(t, "v", idempotent, true), 0), codeInvalidRecord},
		"an idempotent ID":      {produceIn("a", 9, transactionalBatch(t, "v", idempotent, true)), codeInvalidProducerIDMapping},
		"a wrong checksum":      {produceIn("a", 9, corrupt), codeCorruptMessage},
		"acks=1":                {leaderOnly, codeInvalidRequiredAcks},
		"an empty ID":           {produceIn("", 9, good), codeInvalidRequest},
		"an ID that's too long": {produceIn(strings.Repeat("a", 256), 9, good), codeInvalidRequest},
		"an SDK's ID":           {produceIn("~anonymous/a", 9, good), codeInvalidRequest},
	} {
		if got := codeOfPart(ask(b, c.request, &kmsg.ProduceResponse{})); got != c.want || len(b.seen) > 0 {
			t.Errorf("%s: got error %d and %d stored batches, want error %d and none", name, got, len(b.seen), c.want)
		}
	}
	unacknowledged := produceIn("a", 9, good)
	unacknowledged.Acks = 0
	b.receive(request(1, unacknowledged))
	if b.run(); len(b.seen) > 0 {
		t.Error("a transactional batch with acks=0 was stored")
	}
}

// transactionalRequest returns a producer's request for the ID "a".
func transactionalRequest(a api, version int16) kmsg.Request {
	m := map[api]kmsg.Request{
		apiInitProducerID: &kmsg.InitProducerIDRequest{TransactionalID: new("a"), ProducerID: -1, ProducerEpoch: -1},
		apiAddPartitionsToTxn: &kmsg.AddPartitionsToTxnRequest{TransactionalID: "a",
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}}},
		apiAddOffsetsToTxn: &kmsg.AddOffsetsToTxnRequest{TransactionalID: "a", Group: "g"},
		apiEndTxn:          &kmsg.EndTxnRequest{TransactionalID: "a"},
		apiTxnOffsetCommit: &kmsg.TxnOffsetCommitRequest{TransactionalID: "a", Group: "g",
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}},
	}[a]
	m.SetVersion(version)
	return m
}

func codeOfRequest(b *bench, m kmsg.Request) code {
	b.t.Helper()
	switch r := ask(b, m, m.ResponseKind()).(type) {
	case *kmsg.ProduceResponse:
		return codeOfPart(r)
	case *kmsg.InitProducerIDResponse:
		return code(r.ErrorCode)
	case *kmsg.AddPartitionsToTxnResponse:
		return code(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.AddOffsetsToTxnResponse:
		return code(r.ErrorCode)
	case *kmsg.TxnOffsetCommitResponse:
		return code(r.Topics[0].Partitions[0].ErrorCode)
	default:
		return code(r.(*kmsg.EndTxnResponse).ErrorCode)
	}
}

func TestTransactionErrorsDependOnTheVersion(t *testing.T) {
	for _, c := range []struct {
		api     api
		version int16
		err     proto.Code
		want    code
	}{
		{apiProduce, 12, proto.CodeInvalidProducerEpoch, codeInvalidProducerEpoch},
		{apiProduce, 10, proto.CodeTransactionAborted, codeInvalidTxnState},
		{apiProduce, 11, proto.CodeTransactionAborted, codeTransactionAbortable},
		{apiInitProducerID, 3, proto.CodeInvalidProducerEpoch, codeInvalidProducerEpoch},
		{apiInitProducerID, 4, proto.CodeInvalidProducerEpoch, codeProducerFenced},
		{apiInitProducerID, 0, proto.CodeInvalidTimeout, codeInvalidTransactionTimeout},
		{apiInitProducerID, 0, proto.CodeTransactionBusy, codeConcurrentTransactions},
		{apiAddPartitionsToTxn, 1, proto.CodeInvalidProducerEpoch, codeInvalidProducerEpoch},
		{apiAddPartitionsToTxn, 2, proto.CodeInvalidProducerEpoch, codeProducerFenced},
		{apiAddPartitionsToTxn, 3, proto.CodeTransactionAborted, codePolicyViolation},
		{apiAddPartitionsToTxn, 3, proto.CodeTimedOut, codeCoordinatorLoading},
		{apiAddOffsetsToTxn, 2, proto.CodeInvalidProducerEpoch, codeProducerFenced},
		{apiAddOffsetsToTxn, 0, proto.CodeUnknownTransaction, codeInvalidProducerIDMapping},
		{apiEndTxn, 1, proto.CodeInvalidProducerEpoch, codeInvalidProducerEpoch},
		{apiEndTxn, 5, proto.CodeInvalidProducerEpoch, codeProducerFenced},
		{apiEndTxn, 3, proto.CodeTransactionAborted, codeUnknownProducerID},
		{apiEndTxn, 5, proto.CodeInvalidTransactionState, codeInvalidTxnState},
		{apiEndTxn, 5, proto.CodeOverloaded, codeCoordinatorLoading},
		{apiEndTxn, 5, proto.CodeNotLeader, codeNotCoordinator},
		{apiEndTxn, 5, proto.CodeStorageError, codeCoordinatorNotAvailable},
		{apiTxnOffsetCommit, 5, proto.CodeInvalidProducerEpoch, codeInvalidProducerEpoch},
		{apiTxnOffsetCommit, 3, proto.CodeTransactionAborted, codeInvalidTxnState},
		{apiTxnOffsetCommit, 4, proto.CodeTransactionAborted, codeTransactionAbortable},
		{apiTxnOffsetCommit, 1, proto.CodeTransactionBusy, codeUnknownTopicOrPartition},
		{apiTxnOffsetCommit, 5, proto.CodeTransactionBusy, codeCoordinatorLoading},
		{apiTxnOffsetCommit, 5, proto.CodeUnknownTransaction, codeInvalidProducerIDMapping},
	} {
		b := newTransactionBench(t)
		b.failing = c.err.Errorf("failed")
		b.coordinator = func(*mail.TransactionCommand) mail.TransactionResult {
			return mail.TransactionResult{Err: b.failing}
		}
		b.groups = func(o *mail.GroupOffsets) { o.Offsets[0].Code = c.err }
		var m kmsg.Request = produceIn("a", c.version, transactionalBatch(t, "v", testProducer, true))
		if c.api != apiProduce {
			m = transactionalRequest(c.api, c.version)
		}
		if got := codeOfRequest(b, m); got != c.want {
			t.Errorf("%s v%d with %v: got error %d, want %d", kmsg.NameForKey(m.Key()), c.version, c.err, got, c.want)
		}
	}
}

func TestApiVersionsHasTheTransactionVersion(t *testing.T) {
	b := newTransactionBench(t)
	versions := &kmsg.ApiVersionsRequest{Version: 3}
	if got := ask(b, versions, &kmsg.ApiVersionsResponse{}); got.FinalizedFeaturesEpoch < 0 ||
		len(got.FinalizedFeatures) != 1 || got.FinalizedFeatures[0].MaxVersionLevel != 2 {
		t.Errorf("got the features %+v, want transaction.version 2", got.FinalizedFeatures)
	}
}

func TestPartitionsAreAddedAllOrNone(t *testing.T) {
	b := newTransactionBench(t)
	m := &kmsg.AddPartitionsToTxnRequest{TransactionalID: "a",
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{1, 9}}}}
	got := ask(b, m, &kmsg.AddPartitionsToTxnResponse{}).Topics[0].Partitions
	if code(got[0].ErrorCode) != codeNotAttempted || code(got[1].ErrorCode) != codeUnknownTopicOrPartition || len(b.seen) > 0 {
		t.Fatalf("got %+v and %d shard requests, want two errors and no request", got, len(b.seen))
	}
	m.Topics[0].Partitions = []int32{1, 0, 1}
	ask(b, m, &kmsg.AddPartitionsToTxnResponse{})
	if got := b.seen[0].Body.(*mail.TransactionCommand).Partitions; !slices.Equal(got, []core.PartitionID{16, 17}) {
		t.Errorf("the coordinator got the partitions %v, want 16 and 17", got)
	}
}

// challengeAll makes both coordinators challenge every request without a token, and returns the
// origins that they see.
func challengeAll(b *bench) *[]mail.Origin {
	var origins []mail.Origin
	token := mail.ChallengeToken{Bindings: 1}
	b.coordinator = func(c *mail.TransactionCommand) mail.TransactionResult {
		if origins = append(origins, c.Origin); c.Origin.Token == token {
			return mail.TransactionResult{}
		}
		return mail.TransactionResult{Err: proto.CodeTransactionBusy.Errorf("challenge"), Token: token}
	}
	b.groups = func(o *mail.GroupOffsets) {
		if origins = append(origins, o.Origin); o.Origin.Token != token {
			o.Offsets[0].Code, o.Origin.Token = proto.CodeTransactionBusy, token
		}
	}
	return &origins
}

func TestOnlyARetryOnTheSameConnectionCarriesTheToken(t *testing.T) {
	b := newTransactionBench(t)
	origins := challengeAll(b)
	end, offsets := transactionalRequest(apiEndTxn, 3), transactionalRequest(apiTxnOffsetCommit, 3)
	last := request(3, end)
	b.receive(slices.Concat(request(1, end), request(2, end), last[:len(last)-1]))
	b.run()
	b.receive(last[len(last)-1:])
	b.run()
	for i := range int32(3) {
		if got := next(b, i+1, 3, &kmsg.EndTxnResponse{}); code(got.ErrorCode) != codeConcurrentTransactions {
			t.Errorf("request %d was sent before any challenge, but got error %d", i+1, got.ErrorCode)
		}
	}
	got := []code{codeOfRequest(b, offsets), codeOfRequest(b, &kmsg.EndTxnRequest{TransactionalID: "other"}),
		codeOfRequest(b, end), codeOfRequest(b, offsets), codeOfRequest(b, end)}
	b.open()
	got = append(got, codeOfRequest(b, end))
	if want := []code{codeCoordinatorLoading, codeConcurrentTransactions, codeNone, codeNone,
		codeConcurrentTransactions, codeConcurrentTransactions}; !slices.Equal(got, want) {
		t.Errorf("got the errors %v, want %v", got, want)
	}
	if o := *origins; o[0].Connection == 0 || o[0].Connection != o[3].Connection || o[0].Connection == o[8].Connection {
		t.Errorf("each connection needs its own number: %+v", o)
	}
}

// librdkafka sends AddOffsetsToTxn and AddPartitionsToTxn without waiting in between.
func TestARetryThatOverlapsAnotherChallengeCarriesTheToken(t *testing.T) {
	b := newTransactionBench(t)
	challengeAll(b)
	offsets := transactionalRequest(apiAddOffsetsToTxn, 0)
	b.receive(slices.Concat(request(1, offsets), request(2, transactionalRequest(apiAddPartitionsToTxn, 0))))
	first, _ := b.link.Requests.Pop()
	b.serve(&first)
	b.reactor.Turn()
	next(b, 1, 0, &kmsg.AddOffsetsToTxnResponse{})
	b.receive(request(3, offsets))
	b.run()
	next(b, 2, 0, &kmsg.AddPartitionsToTxnResponse{})
	if got := next(b, 3, 0, &kmsg.AddOffsetsToTxnResponse{}); got.ErrorCode != 0 {
		t.Errorf("the retry got error %d", got.ErrorCode)
	}
}

func TestManyChallengedIDsAllMakeProgress(t *testing.T) {
	b := newTransactionBench(t)
	challengeAll(b)
	var waiting []string
	for i := range 3 * tokensMax {
		waiting = append(waiting, fmt.Sprint(i))
	}
	for range 6 {
		waiting = slices.DeleteFunc(waiting, func(id string) bool {
			return codeOfRequest(b, &kmsg.EndTxnRequest{TransactionalID: id}) == codeNone
		})
		if n := len(b.session.challenges.tokens); n > tokensMax {
			t.Fatalf("the session has %d tokens", n)
		}
	}
	if len(waiting) > 0 {
		t.Errorf("%d IDs are still challenged", len(waiting))
	}
}

func TestOnlyAnOpeningApiVersionsProvesThatAConnectionIsNew(t *testing.T) {
	versions, end := request(1, &kmsg.ApiVersionsRequest{Version: 3}), request(2, transactionalRequest(apiEndTxn, 3))
	for name, c := range map[string]struct {
		packets [][]byte
		greeted bool
	}{
		"after the response":              {[][]byte{versions, end}, true},
		"after a version that is too new": {[][]byte{request(0, &kmsg.ApiVersionsRequest{Version: 6}), versions, end}, true},
		"without ApiVersions":             {[][]byte{end}, false},
		"pipelined":                       {[][]byte{slices.Concat(versions, end)}, false},
		"partly pipelined":                {[][]byte{slices.Concat(versions, end[:3]), end[3:]}, false},
		"later":                           {[][]byte{end, end, versions, end}, false},
	} {
		b := newTransactionBench(t)
		origins := challengeAll(b)
		for _, p := range c.packets {
			b.receive(p)
			b.run()
		}
		if got := (*origins)[len(*origins)-1].Greeted != 0; got != c.greeted {
			t.Errorf("%s: greeted is %v, want %v", name, got, c.greeted)
		}
	}
}

// Skipping the challenge is safe for kafkajs. It can't continue after a failed commit, so a delayed
// commit can't end its next transaction.
func TestOnlyRequestsLikeThoseOfKafkajsAreMarkedAsNotRetried(t *testing.T) {
	for _, c := range []struct {
		software string
		request  kmsg.Request
		want     bool
	}{
		{"", transactionalRequest(apiEndTxn, 1), true},
		{"", transactionalRequest(apiAddOffsetsToTxn, 1), true},
		{"", transactionalRequest(apiAddPartitionsToTxn, 1), false},
		{"", transactionalRequest(apiEndTxn, 3), false},
		{"librdkafka", transactionalRequest(apiEndTxn, 1), false},
	} {
		b := newTransactionBench(t)
		origins := challengeAll(b)
		if c.software != "" {
			b.receive(request(1, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: c.software}))
		}
		b.receive(request(2, c.request))
		if b.run(); ((*origins)[0].Opened != 0) != c.want {
			t.Errorf("%q, %T version %d: got %+v, want marked=%v", c.software, c.request, c.request.GetVersion(), (*origins)[0], c.want)
		}
	}
}

func TestListTransactionsFiltersAndStopsAtTheMemoryLimit(t *testing.T) {
	b := newTransactionBench(t)
	all := []proto.TransactionInfo{
		{TransactionalID: "a-1", ProducerID: 1, State: proto.TransactionStateOpen, AgeMs: 5000},
		{TransactionalID: "a-2", ProducerID: 2, State: proto.TransactionStateCommitted, AgeMs: 3000},
		{TransactionalID: "ba-3", ProducerID: 3, State: proto.TransactionStateOpen, AgeMs: 10},
		{TransactionalID: "~anonymous/4", ProducerID: 4, State: proto.TransactionStateOpen, AgeMs: 5000},
	}
	for i := 1; i < core.TransactionsPartitions; i++ {
		b.view.TopicByName(core.TransactionsTopic).Partitions[i].Leader = 2
	}
	b.coordinator = func(c *mail.TransactionCommand) mail.TransactionResult { // one ID per page
		if c.Moved {
			return mail.TransactionResult{}
		}
		i := slices.IndexFunc(all, func(t proto.TransactionInfo) bool { return t.TransactionalID > c.ID })
		return mail.TransactionResult{Transactions: all[i : i+1], More: i+1 < len(all)}
	}
	for want, m := range map[string]kmsg.ListTransactionsRequest{
		"0 [] a-1 a-2 ba-3":   {},
		"0 [Closed] a-1 ba-3": {StateFilters: []string{"Ongoing", "Closed", "Dead"}},
		"0 [Closed]":          {StateFilters: []string{"Closed"}},
		"0 [] a-2 ba-3":       {ProducerIDFilters: []int64{3, 2}},
		"0 [] a-1 a-2":        {Version: 1, DurationFilterMillis: 1000},
		"0 [] a-1":            {Version: 1, DurationFilterMillis: 4000},
		"0 [] a-2":            {Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: new("a-[23]")},
		"128 []":              {Version: 2, TransactionalIDPattern: new("a)|(b")},
	} {
		r := ask(b, &m, &kmsg.ListTransactionsResponse{})
		got := fmt.Sprint(r.ErrorCode, r.UnknownStateFilters)
		for _, state := range r.TransactionStates {
			got += " " + state.TransactionalID
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", m, got, want)
		}
	}
	b.coordinator = func(*mail.TransactionCommand) mail.TransactionResult {
		return mail.TransactionResult{Transactions: all[:1]}
	}
	if r := ask(b, &kmsg.ListTransactionsRequest{}, &kmsg.ListTransactionsResponse{}); len(r.TransactionStates) != core.TransactionsPartitions {
		t.Errorf("got %d IDs, want one from each current or former coordinator", len(r.TransactionStates))
	}
	b.coordinator = func(c *mail.TransactionCommand) mail.TransactionResult { // without end
		return mail.TransactionResult{Transactions: slices.Repeat(all[:1], c.PageMax), More: true}
	}
	if r := ask(b, &kmsg.ListTransactionsRequest{}, &kmsg.ListTransactionsResponse{}); code(r.ErrorCode) != codePolicyViolation ||
		len(r.TransactionStates) > 0 {
		t.Errorf("got error %d and %d IDs, want only an error", r.ErrorCode, len(r.TransactionStates))
	}
}

func TestDescribeProducersStopsAtTheMemoryLimit(t *testing.T) {
	b := newTransactionBench(t)
	b.producers = make([]mail.ProducerState, 1000)
	got := ask(b, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
		{Topic: "orders", Partitions: make([]int32, 50)}}}, &kmsg.DescribeProducersResponse{}).Topics[0].Partitions
	if len(got[0].ActiveProducers) != 1000 || code(got[49].ErrorCode) != codeNotLeader {
		t.Errorf("got %d producers first and error %d last, want 1000 and a retriable error",
			len(got[0].ActiveProducers), got[49].ErrorCode)
	}
}
