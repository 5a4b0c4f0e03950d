package kafka

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type testClock struct{ now int64 }

func (c *testClock) Now() int64       { return c.now }
func (c *testClock) Monotonic() int64 { return c.now }

// testSocket records what is written to it.
type testSocket struct {
	sent     []byte
	forgets  bool
	stuck    bool // the client reads nothing
	buffered int
	closed   bool
	conn     *netio.Conn
}

func (s *testSocket) Write(p []byte) error { return s.Writev([][]byte{p}) }
func (s *testSocket) Writev(ps [][]byte) error {
	if s.closed {
		return net.ErrClosed
	}
	for _, p := range ps {
		if !s.forgets {
			s.sent = append(s.sent, p...)
		}
		if s.stuck {
			s.buffered += len(p)
		}
	}
	return nil
}
func (s *testSocket) Buffered() int  { return s.buffered }
func (s *testSocket) Remote() string { return "test" }
func (s *testSocket) Close() {
	s.closed = true
	s.conn.OnClose()
}

// testSlabs reuses slabs once they are released.
type testSlabs struct {
	out   int
	limit int // on out; 0 is no limit
	empty bool
	spare []*core.Slab
}

func (a *testSlabs) Get(n int) *core.Slab {
	if a.empty || a.limit > 0 && a.out >= a.limit {
		return nil
	}
	a.out++
	if k := len(a.spare); k > 0 && len(a.spare[k-1].Bytes) >= n {
		s := a.spare[k-1]
		a.spare = a.spare[:k-1]
		return s.Issue()
	}
	return core.NewSlab(make([]byte, max(n, 4096)), a).Issue()
}
func (a *testSlabs) Put(s *core.Slab) {
	a.out--
	a.spare = append(a.spare, s)
}
func (a *testSlabs) Discard(s *core.Slab) { s.Release() }

type noAudit struct{}

func (noAudit) Record(core.AuditEvent) {}

type noKicks struct{}

func (noKicks) Kick() {}

// testView has the topic "orders" with four partitions, 16 to 19, and any topics that a test
// creates.
type testView struct {
	core.View
	topics []*core.Topic
	policy *access.Policy
	epoch  uint64
}

func (v *testView) Access() *access.Policy { return v.policy }

func (v *testView) Brokers() []core.Broker { return []core.Broker{{ID: 1}} }
func (v *testView) LeadersEpoch() uint64   { return v.epoch }
func (v *testView) ClusterID() string      { return "test-cluster" }
func (v *testView) TopicByName(name string) *core.Topic {
	for _, t := range v.topics {
		if t.Name == name {
			return t
		}
	}
	return nil
}
func (v *testView) TopicByID(id core.TopicID) *core.Topic {
	for _, t := range v.topics {
		if t.ID == id {
			return t
		}
	}
	return nil
}
func (v *testView) Epoch() uint64     { return v.epoch }
func (v *testView) Level() core.Level { return core.LevelNewest }

func (v *testView) QueueGroup(string) *core.QueueGroup      { return nil }
func (v *testView) QueueGroups(func(*core.QueueGroup) bool) {}

func (v *testView) TopicsAfter(after string, each func(*core.Topic) bool) {
	for _, t := range v.topics {
		if t.Name > after && !each(t) {
			return
		}
	}
}

func testTopic(id byte, name string, first core.PartitionID, partitions int) *core.Topic {
	t := &core.Topic{ID: core.TopicID{id}, Name: name, Replicas: 1,
		Config: core.TopicConfig{MessageBytesMax: 1 << 20}}
	for i := range partitions {
		t.Partitions = append(t.Partitions, core.TopicPartition{ID: first + core.PartitionID(i),
			Leader: 1, LeaderEpoch: -1})
	}
	return t
}

// bench is a reactor with one in-memory shard, which responds only when the test runs it.
type bench struct {
	t       testing.TB
	clock   *testClock
	view    *testView
	views   *mail.Views
	link    *mail.Link
	slabs   *testSlabs
	reactor *reactor
	socket  *testSocket
	session *session

	logs       map[core.PartitionID][][]byte
	seen       []mail.Request        // without slabs
	waiting    []mail.Request        // fetches
	unreturned int                   // that are out
	failing    *proto.Error          // what produces are answered with
	rejection  *proto.Error          // the response to a fetch of one partition
	epoch      uint64                // of the metadata, which the view may lag
	moves      []proto.PartitionMove // that are pending

	// These play the coordinators. Without them, requests for a coordinator fail.
	coordinator func(*mail.TransactionCommand) mail.TransactionResult
	groups      func(*mail.GroupOffsets)
	producers   []mail.ProducerState // of every partition
}

func newBench(t testing.TB) *bench { return newBenchWith(t, 0, nil) }

// newBenchWith requires authentication if it is given a policy.
func newBenchWith(t testing.TB, requestMemory int, policy *access.Policy) *bench {
	return newBenchSending(t, 64<<10, requestMemory, policy)
}

func newBenchSending(t testing.TB, sendBuffer, requestMemory int, policy *access.Policy) *bench {
	return newBenchOnPool(t, sendBuffer, requestMemory, policy, nil)
}

func newBenchOnPool(t testing.TB, sendBuffer, requestMemory int, policy *access.Policy, pool *memory.Pool) *bench {
	b := &bench{t: t, clock: &testClock{now: 1e9}, views: &mail.Views{}, slabs: &testSlabs{},
		view: &testView{topics: []*core.Topic{testTopic(1, "orders", 16, 4)}, policy: policy},
		logs: map[core.PartitionID][][]byte{}}
	b.views.Publish(b.view)
	b.link = &mail.Link{Requests: ring.NewSPSC[mail.Request](4096),
		Responses: ring.NewSPSC[mail.Response](4096), Shard: noKicks{}, Reactor: noKicks{},
		Arena: b.slabs}
	var security *netio.Security
	if policy != nil {
		security = &netio.Security{Audit: noAudit{}, Timeout: time.Minute, Logins: login.New(
			&core.Config{Security: core.SecurityConfig{Login: core.LoginRequired},
				Network: core.NetworkConfig{Plaintext: true}}, nil, nil)}
	}
	b.reactor = NewFactory(netio.NewReactor(netio.ReactorOptions{Clock: b.clock, Views: b.views,
		Memory: pool, Security: security, Links: []*mail.Link{b.link},
		Settings: netio.Settings{NodeID: 1, SendBufferMax: sendBuffer, UnauthenticatedMax: 16,
			SlowReaderTimeout: 30e9, BatchRecordsMax: 100_000}}),
		Settings{NodeID: 1, HandshakeTimeout: 10e9, RequestTimeout: 30e9, AutoCreate: true, Unreachable: b.views.Unreachable,
			BatchBytesMax: 1 << 20, AdminBytesMax: 1 << 20, ConfigsBytesMax: 64 << 10,
			WindowBytes: 1 << 20, ReactorWindowBytes: 2 << 20,
			FetchBytesMax: 2 << 20, FetchRecordsMax: 100_000, FetchWaitMax: 30e9}, nil).(*reactor)
	m := &b.reactor.Memory
	m.Requests.Max, m.Unsent.Max = requestMemory, 4*requestMemory
	m.KafkaInput.Size = memory.Size{Max: heldCopies * heldBytesMax, Guaranteed: 1 << 20}
	b.open()
	return b
}

// Open creates the connection's session, and stores it in b so that the test can inspect it.
func (b *bench) Open(c *netio.Conn) netio.Session {
	b.session = b.reactor.Open(c).(*session)
	return b.session
}

func (b *bench) open() {
	b.socket = &testSocket{}
	b.socket.conn = b.reactor.Reactor.Open(b.socket, b,
		netio.Address{Host: "broker.test", Port: 9092})
}

func (b *bench) receive(p []byte) {
	b.socket.conn.Receive(p)
	b.reactor.Flush()
}

// run steps the shard and the reactor until both are idle.
func (b *bench) run() {
	for moved := true; moved; {
		moved = false
		for {
			q, ok := b.link.Requests.Pop()
			if !ok {
				break
			}
			b.serve(&q)
			moved = true
		}
		b.reactor.Turn()
		moved = moved || b.link.Requests.Len() > 0 || b.link.Responses.Len() > 0
	}
}

func (b *bench) handleResponse(q *mail.Request, a mail.Response) {
	a.Conn, a.ID, a.Partition = q.Conn, q.ID, q.Partition
	if !b.link.Responses.Push(a) {
		b.t.Fatal("the ring of answers is full")
	}
}

// notLeader returns a follower's error for a request that needs the leader of the first partition.
func (b *bench) notLeader(q *mail.Request) *proto.Error {
	if len(b.view.topics) == 0 || q.LeaderEpoch == proto.LeaderEpochAnyReplica {
		return nil
	}
	if p := &b.view.topics[0].Partitions[0]; p.ID == q.Partition {
		return b.reactor.CheckLeader(p)
	}
	return nil
}

func (b *bench) serve(q *mail.Request) {
	switch q.Kind {
	case mail.RequestProduce:
		batch := proto.Batch(bytes.Clone(q.Slab.Bytes[q.Start : q.Start+q.Bytes]))
		q.Slab.Release()
		if e := cmp.Or(b.failing, b.notLeader(q)); e != nil {
			b.handleResponse(q, mail.Response{Kind: mail.ResponseError, Err: e})
			break
		}
		offset := len(b.logs[q.Partition])
		batch.SetBaseOffset(int64(offset))
		b.logs[q.Partition] = append(b.logs[q.Partition], batch)
		if q.Acks == uint8(proto.AcksDurable) {
			b.handleResponse(q, mail.Response{Kind: mail.ResponseProduce, Offset: core.Offset(offset),
				Timestamp: -1})
		}
		waiting := b.waiting
		b.waiting = nil
		for i := range waiting {
			b.fetch(&waiting[i], false)
		}
	case mail.RequestFetch:
		if e := cmp.Or(b.rejection, b.notLeader(q)); e != nil {
			b.handleResponse(q, mail.Response{Kind: mail.ResponseError, Err: e})
			break
		}
		b.fetch(q, q.BytesMin == 0 || q.Wait == 0)
	case mail.RequestFetchSet:
		b.fetchSet(q)
	case mail.RequestReturn:
		for batches := q.Batches; batches != nil; batches = batches.Next {
			b.unreturned--
		}
	case mail.RequestListOffset:
		a := mail.Response{Kind: mail.ResponseListOffset, Timestamp: -1, LeaderEpoch: 7}
		if q.Lookup == mail.LookupLatest {
			a.Offset = core.Offset(len(b.logs[q.Partition]))
		}
		b.handleResponse(q, a)
	case mail.RequestReplicaSize:
		b.handleResponse(q, mail.Response{Kind: mail.ResponseAdmin, Body: int64(0)})
	case mail.RequestDescribe, mail.RequestTrim:
		b.handleResponse(q, mail.Response{Kind: mail.ResponseDescribe,
			HighWatermark: core.Offset(len(b.logs[q.Partition]))})
	case mail.RequestGroup, mail.RequestTransaction:
		a := mail.Response{Kind: mail.ResponseError, Err: errShuttingDown}
		if command, ok := q.Body.(*mail.TransactionCommand); ok && b.coordinator != nil {
			a = mail.Response{Kind: mail.ResponseAdmin, Body: new(b.coordinator(command))}
		} else if !ok && b.groups != nil {
			b.groups(q.Body.(*mail.GroupCommand).Kafka.Request.(*mail.GroupOffsets))
			a = mail.Response{Kind: mail.ResponseAdmin}
		}
		b.handleResponse(q, a)
	case mail.RequestProducers:
		b.handleResponse(q, mail.Response{Kind: mail.ResponseAdmin, Body: b.producers})
	case mail.RequestAdmin:
		b.admin(q)
	}
	kept := *q
	kept.Slab = nil
	b.seen = append(b.seen, kept)
}

func (b *bench) admin(q *mail.Request) {
	create := func(name string) *core.Topic {
		t := testTopic(byte(len(b.view.topics)+1), name,
			core.PartitionID(100*len(b.view.topics)+100), 1)
		b.view = &testView{topics: append(slices.Clone(b.view.topics), t)}
		b.views.Publish(b.view)
		return t
	}
	a := mail.Response{Kind: mail.ResponseAdmin}
	switch m := q.Body.(type) {
	case *access.Alteration:
		if b.locksOut(m) {
			a = mail.Response{Kind: mail.ResponseError, Err: access.ErrLockout}
		}
	case *proto.MetadataRequest:
		for _, name := range m.Names {
			create(name)
		}
	case *proto.CreateTopicRequest:
		if b.view.TopicByName(m.Name) != nil {
			a = mail.Response{Kind: mail.ResponseError,
				Err: proto.CodeTopicExists.Errorf("there is a topic %s", m.Name)}
			break
		}
		a.Body = &proto.CreateTopicResponse{TopicID: create(m.Name).ID, Partitions: 1, Replicas: 1}
	case *mail.MetadataEpoch:
		a.Body = &mail.MetadataEpoch{Epoch: b.epoch}
	case *proto.DeleteTopicRequest:
		a.Body = &proto.DeleteTopicResponse{TopicID: m.TopicID}
	case *proto.DescribeClusterRequest:
		a.Body = &proto.DescribeClusterResponse{Moves: b.moves}
	case *proto.InitProducerRequest:
		a.Body = &proto.InitProducerResponse{ProducerID: 77}
	}
	b.handleResponse(q, a)
}

// read returns all batches of a partition from an offset on, or nil.
func (b *bench) read(id core.PartitionID, offset core.Offset) *mail.Batches {
	log := b.logs[id]
	if int(offset) >= len(log) {
		return nil
	}
	b.unreturned++
	return &mail.Batches{Slices: log[offset:], Bytes: len(slices.Concat(log[offset:]...))}
}

// fetch responds with all batches from an offset on, or parks the request if there are none.
func (b *bench) fetch(q *mail.Request, late bool) {
	a := mail.Response{Kind: mail.ResponseFetch, HighWatermark: core.Offset(len(b.logs[q.Partition])),
		Batches: b.read(q.Partition, q.Offset)}
	if a.Batches == nil && !late {
		b.waiting = append(b.waiting, *q)
		return
	}
	b.handleResponse(q, a)
}

// fetchSet reads all parts of a set, and watches nothing. Tests of watches use a shardBench.
func (b *bench) fetchSet(q *mail.Request) {
	a, parts := mail.Response{Kind: mail.ResponseFetchSet}, q.Body.(*mail.FetchSet).Parts
	for i := range parts {
		p := &parts[i]
		p.Outcome, p.HighWatermark = mail.FetchRead, core.Offset(len(b.logs[p.Partition]))
		if p.Next = p.HighWatermark; p.BytesMax == 0 {
			continue
		}
		if p.Batches = b.read(p.Partition, p.Offset); p.Batches != nil {
			p.Batches.Next, a.Batches = a.Batches, p.Batches
		}
	}
	b.handleResponse(q, a)
}

// expire times out all parked fetches.
func (b *bench) expire() {
	waiting := b.waiting
	b.waiting = nil
	for i := range waiting {
		b.fetch(&waiting[i], true)
	}
	b.run()
}

// request encodes a request as a client does.
func request(correlation int32, m kmsg.Request) []byte {
	b := binary.BigEndian.AppendUint32(nil, 0)
	b = binary.BigEndian.AppendUint16(b, uint16(m.Key()))
	b = binary.BigEndian.AppendUint16(b, uint16(m.GetVersion()))
	b = binary.BigEndian.AppendUint32(b, uint32(correlation))
	b = binary.BigEndian.AppendUint16(b, 4)
	b = append(b, "test"...)
	if m.IsFlexible() {
		b = append(b, 0)
	}
	b = m.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// next reads the next response, which must belong to the given request.
func next[M kmsg.Response](b *bench, correlation int32, version int16, m M) M {
	b.t.Helper()
	m.SetVersion(version)
	sent := b.socket.sent
	if len(sent) < 8 {
		b.t.Fatalf("request %d has no answer (closed: %v)", correlation, b.session.ended)
	}
	size := int(binary.BigEndian.Uint32(sent)) + 4
	if size > len(sent) {
		b.t.Fatalf("an answer of %d bytes announces %d", len(sent), size)
	}
	if got := int32(binary.BigEndian.Uint32(sent[4:])); got != correlation {
		b.t.Fatalf("request %d is answered where %d is next", got, correlation)
	}
	body := sent[8:size]
	if m.IsFlexible() && m.Key() != int16(apiVersions) {
		body = body[1:]
	}
	if err := m.ReadFrom(body); err != nil {
		b.t.Fatalf("answer to %T, version %d: %v", m, version, err)
	}
	b.socket.sent = sent[size:]
	return m
}

func ask[M kmsg.Response](b *bench, q kmsg.Request, m M) M {
	b.t.Helper()
	b.receive(request(9, q))
	b.run()
	return next(b, 9, q.GetVersion(), m)
}

func testBatch(t testing.TB, value string) []byte {
	var builder proto.BatchBuilder
	builder.Reset(proto.CodecNone)
	if err := builder.Append(&proto.Record{Timestamp: 1_700_000_000_000,
		Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
	batch, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Clone(batch)
}

// produce returns a Produce request with one batch for each partition.
func produce(version int16, acks int16, batch []byte, partitions ...int32) *kmsg.ProduceRequest {
	m := kmsg.NewPtrProduceRequest()
	m.Version, m.Acks, m.TimeoutMillis = version, acks, 1000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = "orders"
	for _, partition := range partitions {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = partition, batch
		t.Partitions = append(t.Partitions, p)
	}
	m.Topics = append(m.Topics, t)
	return m
}

// fetchFrom returns a Fetch request for partitions 0 and up, with one offset each.
func fetchFrom(version int16, wait int32, offsets ...int64) *kmsg.FetchRequest {
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MaxWaitMillis, m.MinBytes, m.MaxBytes = version, wait, 1, 50<<20
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = "orders", core.TopicID{1}
	for i, offset := range offsets {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(i), offset, 1<<20
		t.Partitions = append(t.Partitions, p)
	}
	m.Topics = append(m.Topics, t)
	return m
}
