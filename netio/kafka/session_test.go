package kafka

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Every advertised version gets a response in that version's format.
func TestAdvertisedVersions(t *testing.T) {
	b := newBench(t)
	batch := testBatch(t, "value")
	for _, a := range apis {
		for version := a.min; version <= a.max; version++ {
			switch a.api {
			case apiProduce:
				got := ask(b, produce(version, -1, batch, 0, 1, 9), kmsg.NewPtrProduceResponse())
				p := got.Topics[0].Partitions
				if got.Topics[0].Topic != "orders" || len(p) != 3 || p[0].ErrorCode != 0 ||
					p[0].BaseOffset != p[1].BaseOffset ||
					p[2].ErrorCode != int16(codeUnknownTopicOrPartition) {
					t.Errorf("PRODUCE %d: %+v", version, got)
				}
			case apiFetch:
				got := ask(b, fetchFrom(version, 0, 0, 1000), kmsg.NewPtrFetchResponse())
				p := got.Topics[0].Partitions
				if len(p) != 2 || !bytes.HasPrefix(p[0].RecordBatches, batch) ||
					len(p[1].RecordBatches) != 0 || p[0].HighWatermark != int64(len(b.logs[16])) {
					t.Errorf("FETCH %d: %+v", version, got)
				}
			case apiListOffsets:
				m := kmsg.NewPtrListOffsetsRequest()
				m.Version = version
				m.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "orders",
					Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: offsetLatest},
						{Partition: 7, Timestamp: offsetEarliest}}}}
				got := ask(b, m, kmsg.NewPtrListOffsetsResponse()).Topics[0].Partitions
				if got[0].Offset != int64(len(b.logs[16])) || got[0].LeaderEpoch != -1 ||
					got[1].ErrorCode != int16(codeUnknownTopicOrPartition) {
					t.Errorf("ListOffsets %d: %+v", version, got)
				}
			case apiMetadata:
				m := kmsg.NewPtrMetadataRequest()
				m.Version = version
				got := ask(b, m, kmsg.NewPtrMetadataResponse())
				if len(got.Topics) != len(b.view.topics) || got.Brokers[0].Host != "broker.test" ||
					got.Topics[0].Partitions[3].LeaderEpoch != -1 {
					t.Errorf("Metadata %d: %+v", version, got)
				}
			case apiFindCoordinator:
				m := kmsg.NewPtrFindCoordinatorRequest()
				m.Version, m.CoordinatorType, m.CoordinatorKey, m.CoordinatorKeys = version, 1, "t", []string{"t"}
				got := ask(b, m, kmsg.NewPtrFindCoordinatorResponse())
				want := codeCoordinatorNotAvailable // the fake shard does not create the topic
				if version < 4 && got.ErrorCode != int16(want) ||
					version >= 4 && got.Coordinators[0].ErrorCode != int16(want) {
					t.Errorf("FindCoordinator %d: %+v", version, got)
				}
			case apiVersions:
				m := kmsg.NewPtrApiVersionsRequest()
				m.Version = version
				got := ask(b, m, kmsg.NewPtrApiVersionsResponse())
				if got.ErrorCode != 0 || len(got.ApiKeys) != len(apis) {
					t.Errorf("ApiVersions %d: %+v", version, got)
				}
			case apiCreateTopics:
				m := kmsg.NewPtrCreateTopicsRequest()
				m.Version = version
				for _, name := range []string{"new" + string(rune('0'+version)), "orders"} {
					topic := kmsg.NewCreateTopicsRequestTopic()
					topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
					m.Topics = append(m.Topics, topic)
				}
				got := ask(b, m, kmsg.NewPtrCreateTopicsResponse()).Topics
				if got[0].ErrorCode != 0 || got[1].ErrorCode != int16(codeTopicAlreadyExists) {
					t.Errorf("CreateTopics %d: %+v", version, got)
				}
			case apiDeleteTopics:
				m := kmsg.NewPtrDeleteTopicsRequest()
				name := "orders"
				m.Version, m.TopicNames = version, []string{name}
				m.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
				got := ask(b, m, kmsg.NewPtrDeleteTopicsResponse()).Topics
				if len(got) != 1 || got[0].ErrorCode != 0 || *got[0].Topic != name {
					t.Errorf("DeleteTopics %d: %+v", version, got)
				}
			case apiInitProducerID:
				m := kmsg.NewPtrInitProducerIDRequest()
				m.Version = version
				if got := ask(b, m, kmsg.NewPtrInitProducerIDResponse()); got.ProducerID != 77 {
					t.Errorf("InitProducerID %d: %+v", version, got)
				}
				m.TransactionalID = new(string)
				if got := ask(b, m, kmsg.NewPtrInitProducerIDResponse()); got.ErrorCode !=
					int16(codeInvalidRequest) {
					t.Errorf("InitProducerID %d with an empty transactional ID: %+v", version, got)
				}
			default:
				// tools/system/kafka compares these responses with Kafka's.
				m := kmsg.RequestForKey(int16(a.api))
				m.SetVersion(version)
				if version > m.MaxVersion() || m.IsFlexible() != (version >= a.flexible) {
					t.Errorf("api %d, version %d has another layout", a.api, version)
				}
				ask(b, m, m.ResponseKind())
			}
		}
	}
	if b.unreturned != 0 || b.slabs.out != 0 || b.reactor.held != 0 {
		t.Errorf("%d answers, %d slabs and %d bytes were not given back", b.unreturned, b.slabs.out,
			b.reactor.held)
	}
}

// An unknown version gets a response in the oldest format, with the supported versions.
func TestUnknownFutureVersions(t *testing.T) {
	b := newBench(t)
	m := kmsg.NewPtrApiVersionsRequest()
	m.Version = 6
	b.receive(request(9, m))
	got := next(b, 9, 0, kmsg.NewPtrApiVersionsResponse())
	if got.ErrorCode != int16(codeUnsupportedVersion) || len(got.ApiKeys) != len(apis) {
		t.Errorf("%+v", got)
	}
}

func TestMisroutedClientMustBootstrapAgain(t *testing.T) {
	for name, c := range map[string]struct {
		cluster *string
		node    int32
		want    code
	}{
		"bootstrap":       {nil, -1, codeNone},
		"this node":       {new("test-cluster"), 1, codeNone},
		"another node":    {new("test-cluster"), 2, codeRebootstrapRequired},
		"another cluster": {new("staging"), 1, codeRebootstrapRequired},
		"only a node":     {nil, 1, codeInvalidRequest},
		"only a cluster":  {new("test-cluster"), -1, codeInvalidRequest},
	} {
		m := &kmsg.ApiVersionsRequest{Version: 5, ClusterID: c.cluster, NodeID: c.node}
		if got := ask(newBench(t), m, kmsg.NewPtrApiVersionsResponse()); got.ErrorCode != int16(c.want) {
			t.Errorf("%s: got error %d, want %d", name, got.ErrorCode, c.want)
		}
	}
}

// Responses are sent in request order, however long each takes and however the input is split.
func TestResponsesKeepRequestOrder(t *testing.T) {
	batch := testBatch(t, "value")
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version = 3
	var all []byte
	for i, m := range []kmsg.Request{produce(9, 1, batch, 0, 1), versions, fetchFrom(12, 0, 0, 0),
		produce(7, 1, batch, 2), fetchFrom(11, 0, 0), versions} {
		all = append(all, request(int32(i), m)...)
	}
	for _, size := range []int{1, 2, 7, 60, 61, 100, len(all)} {
		b := newBench(t)
		for from := 0; from < len(all); from += size {
			b.receive(all[from:min(from+size, len(all))])
		}
		b.run()
		next(b, 0, 9, kmsg.NewPtrProduceResponse())
		next(b, 1, 3, kmsg.NewPtrApiVersionsResponse())
		next(b, 2, 12, kmsg.NewPtrFetchResponse())
		next(b, 3, 7, kmsg.NewPtrProduceResponse())
		next(b, 4, 11, kmsg.NewPtrFetchResponse())
		next(b, 5, 3, kmsg.NewPtrApiVersionsResponse())
		if len(b.logs[16]) != 1 || len(b.logs[17]) != 1 || len(b.logs[18]) != 1 {
			t.Errorf("in pieces of %d bytes: %d, %d and %d batches", size, len(b.logs[16]),
				len(b.logs[17]), len(b.logs[18]))
		}
		if b.unreturned != 0 || b.slabs.out != 0 {
			t.Errorf("%d answers and %d slabs were not given back", b.unreturned, b.slabs.out)
		}
	}
}

func TestRejectedProduce(t *testing.T) {
	batch := testBatch(t, "value")
	bad := bytes.Clone(batch)
	bad[len(bad)-1]++
	b := newBench(t)
	code := func(m *kmsg.ProduceRequest) code {
		return codeOfPart(ask(b, m, kmsg.NewPtrProduceResponse()))
	}
	if got := code(produce(9, -1, bad, 0)); got != codeCorruptMessage {
		t.Errorf("a damaged batch: %d", got)
	}
	if got := code(produce(9, -1, batch[:70], 0)); got != codeInvalidRecord {
		t.Errorf("a part of a batch: %d", got)
	}
	if got := code(produce(9, -1, nil, 0)); got != codeInvalidRecord {
		t.Errorf("no batch: %d", got)
	}
	if got := code(produce(9, 2, batch, 0)); got != codeInvalidRequiredAcks {
		t.Errorf("acks 2: %d", got)
	}
	b.slabs.empty = true
	m := ask(b, produce(9, -1, batch, 0), kmsg.NewPtrProduceResponse())
	if codeOfPart(m) != codeNotEnoughReplicas || m.ThrottleMillis == 0 {
		t.Errorf("without memory: %+v", m)
	}
	b.slabs.empty = false
	b.failing = proto.CodeStorageFull.Errorf("full")
	if got := code(produce(9, -1, batch, 0)); got != codeStorageError {
		t.Errorf("a full disk: %d", got)
	}
	b.failing = nil
	if got := code(produce(9, -1, batch, 0)); got != codeNone || len(b.logs[16]) != 1 {
		t.Errorf("behind all that: %d, %d batches", got, len(b.logs[16]))
	}
}

// A slow batch that loses its memory gets one retriable error, and its connection stays usable.
func TestDisplacedBatchIsRejectedOnce(t *testing.T) {
	b := newBench(t)
	b.slabs.limit = 2
	slow := request(1, produce(9, -1, testBatch(t, string(make([]byte, 2000))), 0))
	socket, session := b.socket, b.session
	b.receive(slow[:300])
	b.open()
	b.receive(slow[:400]) // the batch that is furthest along is never dropped
	for range 20 {
		b.clock.now += 100e6
		b.reactor.Tick()
	}
	small := testBatch(t, "value")
	b.open()
	if got := codeOfPart(ask(b, produce(9, -1, small, 1), kmsg.NewPtrProduceResponse())); got != codeNone {
		t.Fatalf("the neighbor got error %d", got)
	}

	b.socket, b.session = socket, session
	b.receive(slow[300:600])
	b.receive(slow[600:900])
	b.receive(slow[900:])
	b.run()
	if got := codeOfPart(next(b, 1, 9, kmsg.NewPtrProduceResponse())); got != codeNotEnoughReplicas {
		t.Fatalf("the displaced batch got error %d, want NOT_ENOUGH_REPLICAS", got)
	}
	if n := b.reactor.Stats.Failures[proto.CodeOverloaded]; n != 1 {
		t.Errorf("%d failures were counted, want 1", n)
	}
	got := codeOfPart(ask(b, produce(9, -1, small, 0), kmsg.NewPtrProduceResponse()))
	if got != codeNone || len(b.logs[16]) != 1 {
		t.Errorf("the next request got error %d and %d batches are stored, want 0 and 1", got, len(b.logs[16]))
	}
}

func codeOfPart(m *kmsg.ProduceResponse) code { return code(m.Topics[0].Partitions[0].ErrorCode) }

// A producer with acks=0 gets no response. If its batch is rejected, its connection is closed.
func TestProduceWithoutAcks(t *testing.T) {
	b := newBench(t)
	b.receive(request(1, produce(9, 0, testBatch(t, "value"), 0)))
	b.run()
	if len(b.socket.sent) != 0 || len(b.logs[16]) != 1 || b.session.ended {
		t.Fatalf("%d bytes were sent, %d batches stored", len(b.socket.sent), len(b.logs[16]))
	}
	b.failing = proto.CodeStorageFull.Errorf("full")
	b.receive(request(2, produce(9, 0, testBatch(t, "value"), 0)))
	b.run()
	if !b.session.ended || len(b.socket.sent) != 0 {
		t.Error("the producer does not hear that its batch was refused")
	}
}

// A producer whose state a partition has expired continues with its next sequence number.
func TestProducersMayStartAtAnySequence(t *testing.T) {
	b := newBench(t)
	ask(b, produce(9, -1, testBatch(t, "value"), 0), kmsg.NewPtrProduceResponse())
	if q := b.seen[0]; q.Kind != mail.RequestProduce || !q.AnySequence {
		t.Errorf("%+v", q)
	}
}

func TestMetadataCreatesTopics(t *testing.T) {
	b := newBench(t)
	m := kmsg.NewPtrMetadataRequest()
	m.Version, m.AllowAutoTopicCreation = 12, true
	name := "fresh"
	m.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	if got := ask(b, m, kmsg.NewPtrMetadataResponse()); got.Topics[0].ErrorCode != 0 {
		t.Errorf("%+v", got)
	}
	other := "other"
	m.Topics[0].Topic, m.AllowAutoTopicCreation = &other, false
	if got := ask(b, m, kmsg.NewPtrMetadataResponse()); got.Topics[0].ErrorCode !=
		int16(codeUnknownTopicOrPartition) {
		t.Errorf("%+v", got)
	}
}

// If a client does not read its responses, its requests wait. If it keeps producing, it is
// disconnected.
func TestClientsThatDoNotRead(t *testing.T) {
	b := newBench(t)
	b.socket.stuck = true
	m := kmsg.NewPtrMetadataRequest()
	m.Version = 12
	const count = 3000
	for i := range int32(count) {
		b.receive(request(i, m))
	}
	if left := b.session.exchanges.Len(); left < count/2 || !b.socket.conn.Open() {
		t.Fatalf("%d of %d requests wait", left, count)
	}
	b.socket.stuck = false
	for range count {
		b.socket.buffered = 0
		b.reactor.Tick()
	}
	for i := range int32(count) {
		next(b, i, 12, kmsg.NewPtrMetadataResponse())
	}
	b.socket.stuck = true
	for i := 0; i < 10_000 && b.socket.conn.Open(); i++ {
		b.receive(request(1, produce(9, -1, testBatch(t, "value"), 0)))
		b.run()
	}
	if b.socket.conn.Open() || !b.session.ended {
		t.Error("answers pile up for a producer that does not read them")
	}
}

// A connection that closes at any point releases all of its resources.
func TestLostConnections(t *testing.T) {
	batch := testBatch(t, "value")
	all := append(request(1, produce(9, -1, batch, 0, 1)), request(2, fetchFrom(12, 500, 0, 0))...)
	for size := range len(all) {
		b := newBench(t)
		b.receive(all[:size])
		if size%2 == 0 {
			b.run()
		}
		b.socket.Close()
		b.run()
		b.expire()
		if b.unreturned != 0 || b.slabs.out != 0 || b.reactor.held != 0 {
			t.Fatalf("after %d bytes: %d answers, %d slabs, %d bytes", size, b.unreturned,
				b.slabs.out,
				b.reactor.held)
		}
	}
}

// Producing allocates nothing.
func TestProduceAllocatesNothing(t *testing.T) {
	b := newBench(t)
	b.socket.forgets = true
	bytes := request(1, produce(9, -1, testBatch(t, "value"), 0, 1, 2))
	once := func() {
		b.receive(bytes)
		for {
			q, ok := b.link.Requests.Pop()
			if !ok {
				break
			}
			q.Slab.Release()
			b.handleResponse(&q, mail.Response{Kind: mail.ResponseProduce, Timestamp: -1})
		}
		b.reactor.Turn()
	}
	for range 100 {
		once()
	}
	if n := testing.AllocsPerRun(1000, once); n != 0 {
		t.Errorf("%v allocations for a PRODUCE of three batches", n)
	}
	if b.session.Busy() || b.session.ended {
		t.Error("a PRODUCE was not answered")
	}
}

func BenchmarkProduce(b *testing.B) {
	w := newBench(b)
	w.socket.forgets = true
	batch := proto.Batch(testBatch(b, string(make([]byte, 1000))))
	batch.SetProducer(7, 0, 40)
	p := request(1, produce(9, -1, batch, 0, 1, 2))
	b.SetBytes(int64(len(p)))
	b.ReportAllocs()
	for b.Loop() {
		w.receive(p)
		for {
			q, ok := w.link.Requests.Pop()
			if !ok {
				break
			}
			q.Slab.Release()
			w.handleResponse(&q, mail.Response{Kind: mail.ResponseProduce, Timestamp: -1})
		}
		w.reactor.Turn()
	}
}

// No input crashes the broker or leaks memory.
func FuzzReceive(f *testing.F) {
	batch := testBatch(f, "value")
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version = 3
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 12
	for _, m := range []kmsg.Request{produce(9, -1, batch, 0, 1), produce(3, 1, batch, 2),
		produce(9, 0, batch, 0), fetchFrom(12, 500, 0, 0), fetchFrom(4, 0, 0), versions, metadata,
		kmsg.NewPtrCreateTopicsRequest(), kmsg.NewPtrListOffsetsRequest()} {
		f.Add(request(1, m), uint16(50))
	}
	for _, a := range apis {
		m := kmsg.RequestForKey(int16(a.api))
		m.SetVersion(a.max)
		f.Add(request(1, m), uint16(50))
	}
	f.Fuzz(func(t *testing.T, p []byte, size uint16) {
		b := newBench(t)
		for len(p) > 0 && !b.session.ended {
			n := min(len(p), int(size)+1)
			b.receive(p[:n])
			b.run()
			p = p[n:]
		}
		b.socket.Close()
		b.run()
		b.expire()
		if b.unreturned != 0 || b.slabs.out != 0 || b.reactor.held != 0 {
			t.Errorf("%d answers, %d slabs, %d bytes", b.unreturned, b.slabs.out,
				b.reactor.held)
		}
	})
}

// The metadata shard accepts a limited number of concurrent changes, and Kafka clients do not retry
// a rejected change. A request for many topics must therefore create only a few at a time.
func TestManyTopicsAreCreatedSequentially(t *testing.T) {
	b, m := newBench(t), &kmsg.CreateTopicsRequest{Version: 7}
	for _, name := range "abcdefghij" {
		m.Topics = append(m.Topics,
			kmsg.CreateTopicsRequestTopic{Topic: string(name), NumPartitions: 1,
				ReplicationFactor: 1})
	}
	b.receive(request(1, m))
	requested := b.link.Requests.Len()
	if b.run(); requested != changesInFlightMax || len(b.view.topics) != 11 {
		t.Errorf("%d changes at a time, %d topics", requested, len(b.view.topics))
	}
}
