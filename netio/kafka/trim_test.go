package kafka

import (
	"strings"
	"testing"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// tickFor lets time pass, with one tick for each trim.
func (b *bench) tickFor(time int64) {
	for end := b.clock.now + time; b.clock.now < end; {
		b.clock.now += netio.TrimInterval
		b.reactor.Tick()
	}
}

// sendFirstBatches sends a batch of an idempotent producer to each of a topic's first partitions.
func (b *bench) sendFirstBatches(topic string, sequence int32, partitions int) {
	batch, numbers := proto.Batch(testBatch(b.t, "value")), make([]int32, partitions)
	batch.SetProducer(7, 0, sequence)
	for i := range numbers {
		numbers[i] = int32(i)
	}
	m := produce(7, acksAll, batch, numbers...)
	m.Topics[0].Topic, b.seen = topic, nil
	ask(b, m, kmsg.NewPtrProduceResponse())
}

// keptPerConnection runs a burst on each of many new connections, and returns what one of them keeps after the wait.
func (b *bench) keptPerConnection(wait int64, burst func()) int {
	const connections = 50
	run := func() {
		b.open()
		burst()
		b.socket.sent, b.seen = nil, nil
	}
	run() // fills the reactor's pools
	b.tickFor(wait)
	return netiotest.Measure(func() {
		for range connections {
			run()
		}
		b.tickFor(wait)
	}).Retained / connections
}

// connectionBytesMax allows for a session and its connection, without the memory of a burst.
const connectionBytesMax = 5 << 10

func TestFirstBatchesAreCountedAndFreed(t *testing.T) {
	b := newBench(t)
	burst := func() { b.sendFirstBatches(strings.Repeat("t", core.TopicNameBytesMax), 0, 2000) }
	if kept := b.keptPerConnection(0, burst); kept > b.session.kept.Bytes() {
		t.Errorf("a connection keeps %d bytes, but only %d are counted", kept, b.session.kept.Bytes())
	}
	if b.socket.Close(); b.session.kept.Bytes() != 0 {
		t.Errorf("a closed connection has %d bytes, want none", b.session.kept.Bytes())
	}
	b = newBench(t)
	budget := &b.reactor.Memory.Subscriptions
	kept := b.keptPerConnection(firstBatchWait+3*firstBatchSweepInterval, burst)
	if kept > connectionBytesMax || budget.Used() != 0 {
		t.Errorf("an idle connection keeps %d bytes and the budget counts %d, want at most %d and 0",
			kept, budget.Used(), connectionBytesMax)
	}
}

func TestSweepKeepsARejectedFirstBatch(t *testing.T) {
	b := newBench(t)
	b.failing = netio.ErrOverloaded
	b.sendFirstBatches("orders", 0, 1)
	b.tickFor(firstBatchWait - netio.TrimInterval)
	if b.sendFirstBatches("orders", 1, 1); b.seen[0].AnySequence {
		t.Error("the second batch may overtake the first, want a sequence check")
	}
}

func TestBatchCannotOvertakeOneThatFoundNoMemory(t *testing.T) {
	b := newBench(t)
	budget := &b.reactor.Memory.Subscriptions
	budget.Max, b.failing = 1, netio.ErrOverloaded
	b.sendFirstBatches("unknown", 0, 100) // uses up the connection's essential amount
	if b.sendFirstBatches("orders", 0, 1); len(b.seen) != 1 || budget.Used() > 2<<10 {
		t.Fatalf("the shard got %d batches and %d bytes are reserved, want 1 and at most 2 KiB", len(b.seen), budget.Used())
	}
	for i, bytesMax := range []int{1, 1 << 20, 1 << 20} {
		budget.Max = bytesMax
		if b.sendFirstBatches("orders", int32(1+i), 1); b.seen[0].AnySequence {
			t.Errorf("batch %d may overtake the first, want a sequence check", 1+i)
		}
	}
	b.tickFor(firstBatchWait)
	if b.sendFirstBatches("orders", 500, 1); !b.seen[0].AnySequence {
		t.Error("an evicted producer can't continue, although there is memory again")
	}
}

func TestExchangePoolIsBoundedInBytes(t *testing.T) {
	if size := unsafe.Sizeof(producePart{}); size > pooledPartBytes {
		t.Errorf("a part has %d bytes, want at most %d", size, pooledPartBytes)
	}
	b := newBench(t)
	usage := netiotest.Measure(func() {
		for range pooledExchangesMax {
			b.reactor.putExchange(&exchange{header: header{api: apiProduce}, parts: make([]producePart, 1000)})
		}
	})
	if usage.Retained > 2*pooledBytesMin {
		t.Errorf("the pool has %v, want about %d KiB", usage, pooledBytesMin>>10)
	}
}

func TestWaitingFetchKeepsNoPooledMemory(t *testing.T) {
	b := newBench(t)
	kept := b.keptPerConnection(0, func() {
		ask(b, produce(7, acksAll, nil, make([]int32, 500)...), kmsg.NewPtrProduceResponse())
		b.receive(request(1, fetchFrom(12, 500, 0)))
		if b.run(); !b.session.Busy() {
			t.Fatal("the Fetch has ended, want it to wait")
		}
	})
	if kept > connectionBytesMax {
		t.Errorf("a waiting connection keeps %d bytes, want at most %d", kept, connectionBytesMax)
	}
}

func TestWaitingJoinKeepsNoPooledBuffer(t *testing.T) {
	b := newMemoryBench(t)
	b.receive(request(1, &kmsg.JoinGroupRequest{Version: 5, Group: "g", ProtocolType: "consumer"}))
	if x := *b.session.exchanges.Front(); x.join == nil || x.body != nil {
		t.Errorf("got a buffer of %d bytes (waiting: %v), want a waiting request without one", cap(x.body), x.join != nil)
	}
}

func TestFetchOfUnknownPartitionsKeepsNoMemory(t *testing.T) {
	many, long := fetchFrom(12, 0, make([]int64, 500)...), fetchFrom(12, 0, 0)
	many.Topics[0].Topic, long.Topics[0].Topic = "unknown", strings.Repeat("t", 4000)
	for name, m := range map[string]*kmsg.FetchRequest{"many partitions": many, "a long name": long} {
		b := newBench(t)
		if kept := b.keptPerConnection(0, func() { ask(b, m, kmsg.NewPtrFetchResponse()) }); kept > connectionBytesMax {
			t.Errorf("%s: a connection keeps %d bytes, want at most %d", name, kept, connectionBytesMax)
		}
	}
}

func TestWatchesPayForTheMemoryOfTheirFetch(t *testing.T) {
	const partitions, connections = 1000, 10
	b := newShardBench(t, 2, partitions)
	fetch := func() {
		b.open()
		b.socket.forgets = true
		b.fetch(fetchFrom(12, 0, make([]int64, partitions)...))
	}
	fetch() // fills the pools
	usage := netiotest.Measure(func() {
		for range connections {
			fetch()
		}
	})
	if got := usage.Retained / connections / partitions; got > watchBytes {
		t.Errorf("a watched partition keeps %d bytes, but only %d are counted", got, watchBytes)
	}
}

func TestExpiredRedirectsAreFreed(t *testing.T) {
	b := newBench(t)
	kept := b.keptPerConnection(2*redirectCooldown, func() {
		for id := range core.PartitionID(1000) {
			b.session.redirects.record(id, b.reactor.Uptime())
		}
	})
	if kept > connectionBytesMax {
		t.Errorf("a connection keeps %d bytes, want at most %d", kept, connectionBytesMax)
	}
}

func TestShareSessionIsCountedAndShrinks(t *testing.T) {
	const partitions, records = 200, 50
	b := newBench(t)
	b.views.Publish(&testView{topics: []*core.Topic{testTopic(1, "orders", 16, partitions)}})
	kept := b.keptPerConnection(0, func() {
		h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
		for number := range int32(partitions) {
			p, _ := h.part(core.TopicID{1}, number)
			h.noteAttempts(p, []proto.LeasedRange{{NextOffset: records, Attempt: 1}})
		}
	})
	s := b.session
	if kept > s.kept.Bytes() {
		t.Errorf("a connection keeps %d bytes, but only %d are counted", kept, s.kept.Bytes())
	}
	for number := range int32(partitions) {
		s.share.acknowledge(&plan{session: s}, core.TopicID{1}, number,
			[]acknowledgement{{LastOffset: records - 1, AcknowledgeTypes: []int8{1}}}, func(e *proto.Error) { t.Fatal(e) })
	}
	if b.tickFor(2 * netio.TrimInterval); s.kept.Bytes() != partitions*sharePartBytes || s.share.parts[0].attempts != nil {
		t.Errorf("%d bytes are counted after all records were acknowledged, want %d", s.kept.Bytes(), partitions*sharePartBytes)
	}
	if s.share.close(); s.kept.Bytes() != 0 {
		t.Errorf("a closed share session has %d bytes, want none", s.kept.Bytes())
	}
}

func TestShareSessionStopsGrowingWithoutMemory(t *testing.T) {
	b := newBench(t)
	b.views.Publish(&testView{topics: []*core.Topic{testTopic(1, "orders", 16, 100)}})
	b.open()
	b.reactor.Memory.Subscriptions.Max = 1
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	var e *proto.Error
	for number := int32(0); e == nil; number++ {
		_, e = h.part(core.TopicID{1}, number)
	}
	if e != netio.ErrOverloaded || len(h.parts) == 0 {
		t.Fatalf("got %v after %d partitions, want OVERLOADED after a few", e, len(h.parts))
	}
	for _, want := range []uint32{shareRecordsMin, 1} {
		h.wants, h.lent, b.seen = 1, 0, nil
		(&shareFetch{shareSession: h, request: &kmsg.ShareFetchRequest{MaxRecords: 500}}).lend()
		b.reactor.Flush()
		if b.run(); h.lent != want || b.seen[0].Kind != mail.RequestLeaseCredit {
			t.Errorf("the shard got credit for %d records, want %d", h.lent, want)
		}
		h.noteAttempts(h.parts[0], []proto.LeasedRange{{NextOffset: shareRecordsMin, Attempt: 1}})
	}
}

func TestShareConsumerOpensANewSessionIfAPartitionFindsNoMemory(t *testing.T) {
	b := newBench(t)
	b.views.Publish(&testView{topics: []*core.Topic{testTopic(1, "orders", 16, 100)}})
	b.open()
	b.reactor.Memory.Subscriptions.Max = 1
	topic := kmsg.ShareFetchRequestTopic{TopicID: core.TopicID{1}}
	for number := range int32(100) {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: number})
	}
	r := ask(b, &kmsg.ShareFetchRequest{Version: 1, GroupID: new("g"), MemberID: new("m"), MaxRecords: 1, MaxBytes: 1 << 20,
		Topics: []kmsg.ShareFetchRequestTopic{topic}}, kmsg.NewPtrShareFetchResponse())
	if code(r.ErrorCode) != codeShareSessionNotFound || b.session.kept.Bytes() != 0 {
		t.Errorf("got error %d with %d bytes reserved, want SHARE_SESSION_NOT_FOUND and none", r.ErrorCode, b.session.kept.Bytes())
	}
}

func TestShareSessionKeepsItsPartitionsWhileThePoolIsEmpty(t *testing.T) {
	b := newBench(t)
	b.views.Publish(&testView{topics: []*core.Topic{testTopic(1, "orders", 16, 100)}})
	b.open()
	b.reactor.Memory.Subscriptions = memory.NewPool(memory.Plan{}).Budget(memory.Subscriptions)
	b.reactor.Memory.Subscriptions.Max = 1 << 20
	h, _ := b.session.shareSessionFor("g", "m", shareEpochOpen)
	for number := range int32(100) {
		if _, e := h.part(core.TopicID{1}, number); e != nil {
			t.Fatalf("partition %d: %v", number, e)
		}
	}
}

func TestReactorKeepsLargeBuffersOnlyForAWhile(t *testing.T) {
	const small, large = 8 << 10, 200 << 10
	b := newBench(t)
	b.tickFor(netio.TrimInterval)
	b.reactor.PutBuffer(make([]byte, small))
	b.reactor.PutBuffer(make([]byte, large))
	b.reactor.Tick()
	buffer := b.reactor.GetBuffer()
	if cap(buffer) != large {
		t.Fatalf("got a buffer of %d bytes, want to reuse the large one", cap(buffer))
	}
	b.reactor.PutBuffer(buffer)
	if b.tickFor(60e9); cap(b.reactor.GetBuffer()) != small {
		t.Error("want only the small buffer to be left after a minute")
	}
}
