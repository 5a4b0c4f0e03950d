package kafka

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// inSession gives a Fetch a session ID and epoch.
func inSession(m *kmsg.FetchRequest, id, epoch int32) *kmsg.FetchRequest {
	m.SessionID, m.SessionEpoch = id, epoch
	return m
}

// await sends a Fetch, lets its wait end if necessary, and returns the response.
func (b *shardBench) await(m *kmsg.FetchRequest) *kmsg.FetchResponse {
	b.t.Helper()
	b.fetch(m)
	return b.endWait(m.Version)
}

func (b *shardBench) endWait(version int16) *kmsg.FetchResponse {
	b.t.Helper()
	if len(b.socket.sent) == 0 {
		b.pass(510 * time.Millisecond)
		b.reactor.Tick()
		b.run()
	}
	return next(b.bench, 1, version, kmsg.NewPtrFetchResponse())
}

// openSession starts a session with all partitions at offset 0, and returns its ID.
func (b *shardBench) openSession() int32 {
	b.t.Helper()
	r := b.await(inSession(fetchFrom(12, 500, make([]int64, len(b.topic.Partitions))...), 0, 0))
	if r.SessionID <= 0 || len(listedIn(r)) != len(b.topic.Partitions) {
		b.t.Fatalf("got session %d and %d partitions, want a session and all partitions", r.SessionID, len(listedIn(r)))
	}
	return r.SessionID
}

func listedIn(r *kmsg.FetchResponse) (all []kmsg.FetchResponseTopicPartition) {
	for _, t := range r.Topics {
		all = append(all, t.Partitions...)
	}
	return all
}

func TestFetchSessionIDsAndEpochs(t *testing.T) {
	b := newShardBench(t, 2, 2)
	expect := func(m *kmsg.FetchRequest, want code, id int32, partitions int) {
		t.Helper()
		if r := b.await(m); code(r.ErrorCode) != want || r.SessionID != id || len(listedIn(r)) != partitions {
			t.Fatalf("session %d, epoch %d: got %+v, want error %d, session %d and %d partitions",
				m.SessionID, m.SessionEpoch, r, want, id, partitions)
		}
	}
	expect(inSession(fetchFrom(12, 500, 0), 0, 1), codeFetchSessionNotFound, 0, 0)
	id := b.openSession()
	expect(inSession(fetchFrom(12, 500), id, 1), codeNone, id, 0)
	expect(inSession(fetchFrom(12, 500, 7), id, 1), codeInvalidFetchSessionEpoch, 0, 0)
	expect(inSession(fetchFrom(12, 500, 7), id+1, 2), codeFetchSessionNotFound, 0, 0)
	expect(inSession(fetchFrom(13, 500, 7), id, 2), codeFetchSessionTopicID, 0, 0)
	expect(fetchFrom(12, 500, 0, 0), codeNone, 0, 2)
	expect(inSession(fetchFrom(12, 500), id, 2), codeNone, id, 0) // none of those changed the session
	b.session.fetchSession.epoch = math.MaxInt32
	expect(inSession(fetchFrom(12, 500), id, math.MaxInt32), codeNone, id, 0)
	expect(inSession(fetchFrom(12, 500), id, 1), codeNone, id, 0)

	expect(inSession(fetchFrom(12, 500, 0, 0), id, 0), codeNone, id+1, 2) // replaces it
	expect(inSession(fetchFrom(12, 500), id, 1), codeFetchSessionNotFound, 0, 0)
	expect(inSession(fetchFrom(12, 500, 0), id+1, -1), codeNone, 0, 1) // closes it
	expect(inSession(fetchFrom(12, 500), id+1, 1), codeFetchSessionNotFound, 0, 0)

	id = b.openSession()
	emptied := inSession(fetchFrom(12, 500), id, 1)
	emptied.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "orders", Partitions: []int32{0, 1, 9}}}
	expect(emptied, codeNone, 0, 0)

	id = b.openSession()
	b.socket.Close()
	if b.run(); b.charged() != 0 {
		t.Errorf("%d bytes are charged after the connection has closed", b.charged())
	}
	b.open()
	expect(inSession(fetchFrom(12, 500), id, 1), codeFetchSessionNotFound, 0, 0)
}

func TestIncrementalFetchWithATruncatedTailIsMalformed(t *testing.T) {
	b := newShardBench(t, 1, 2)
	m := inSession(fetchFrom(10, 500), b.openSession(), 1)
	m.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "orders", Partitions: []int32{1}}}
	bytes := request(1, m)
	binary.BigEndian.PutUint32(bytes, uint32(len(bytes)-8))
	if b.receive(bytes[:len(bytes)-4]); !b.session.ended {
		t.Error("the connection is still open")
	}
}

func TestIncrementalFetchLooksOnlyAtWhatChanged(t *testing.T) {
	for _, slow := range []bool{false, true} {
		b := newShardBench(t, 2, 3*watchesPerRound)
		b.slow = slow
		id := b.openSession()
		if slow != (b.kicks > 0) {
			t.Errorf("slow %v: the first Fetch yielded %d times", slow, b.kicks)
		}
		b.fetch(inSession(fetchFrom(12, 500), id, 1))
		b.expectWaiting()
		b.produce(10, 700)
		if parts := len(b.session.fetch.parts); b.expectBatches(1)[0].Partition != 700 || parts != 1 || b.parts != 1 {
			t.Errorf("the reactor looked at %d partitions and the shards at %d, want one", parts, b.parts)
		}
	}
}

func TestIncrementalFetchAllocatesNothing(t *testing.T) {
	b := newShardBench(t, 2, 100)
	b.produce(10, 0)
	id := b.openSession()
	// Java's consumer forgets a partition while it has buffered records, and then adds it again.
	forget := inSession(fetchFrom(12, 500, 0), id, 0)
	forget.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "orders", Partitions: []int32{1}}}
	requests, epoch := [][]byte{request(1, forget), request(1, inSession(fetchFrom(12, 500, 0, 0), id, 0))}, uint32(0)
	b.socket.forgets = true
	once := func() {
		for _, bytes := range requests {
			const epochAt = 19 + 21 // the header, and the fields before it
			epoch++
			binary.BigEndian.PutUint32(bytes[epochAt:], epoch)
			b.receive(bytes)
			b.run()
		}
	}
	once()
	before := b.reads()
	if n := testing.AllocsPerRun(10, once); n != 0 || b.reads()-before != 22 {
		t.Errorf("%v allocations, and %d reads in 22 fetches", n, b.reads()-before)
	}
}

func TestIncrementalFetchReportsNewBounds(t *testing.T) {
	b := newShardBench(t, 2, 3)
	tx := b.node.NewKafkaTransactionalProducer("k")
	b.produce(10, 0, 0)
	id, epoch := int32(0), int32(0)
	fetch := func(offsets ...int64) []kmsg.FetchResponseTopicPartition {
		m := inSession(fetchFrom(12, 500, offsets...), id, epoch)
		m.IsolationLevel = readCommitted
		r := b.await(m)
		id, epoch = r.SessionID, epoch+1
		return listedIn(r)
	}
	expect := func(want logBounds) {
		t.Helper()
		b.run()
		if got := fetch(); len(got) != 1 || boundsIn(&got[0]) != want || len(fetch()) != 0 {
			t.Fatalf("got %+v, want the bounds %v once", got, want)
		}
	}
	fetch(2, 0, 0)
	b.trimTo(b.topic.Partitions[0].ID, 1)
	expect(logBounds{1, 2, 2})
	tx.Produce(b.topic.Partitions[0].ID, 3)
	expect(logBounds{1, 2, 5})
}

func boundsIn(p *kmsg.FetchResponseTopicPartition) logBounds {
	return logBounds{core.Offset(p.LogStartOffset), core.Offset(p.LastStableOffset), core.Offset(p.HighWatermark)}
}

func (b *shardBench) trimTo(id core.PartitionID, offset core.Offset) {
	b.node.Send(&mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1, Offset: offset})
	b.run()
}

// A session lists its partitions in a fixed order, so the broker must rotate them.
func TestFetchSessionStarvesNoPartition(t *testing.T) {
	b := newShardBench(t, 2, 5)
	id := b.openSession()
	for range 3 {
		b.produce(1000, 0, 1, 2, 3, 4)
	}
	var served []int32
	for epoch := range int32(5) {
		m := inSession(fetchFrom(12, 500), id, epoch+1)
		m.MaxBytes = 1
		for _, p := range listedIn(b.await(m)) {
			if len(p.RecordBatches) > 0 {
				served = append(served, p.Partition)
			}
		}
	}
	if slices.Sort(served); !slices.Equal(served, []int32{0, 1, 2, 3, 4}) {
		t.Errorf("five fetches of one batch served the partitions %v", served)
	}
}

func TestFetchSessionYieldsItsMemory(t *testing.T) {
	const partitions = 1000
	b := newShardBench(t, 2, partitions)
	budget := &b.reactor.Memory.KafkaWatches.Max
	// One reservation may use three quarters of the budget. The first size has room only for the watches.
	for _, *budget = range []int{partitions*watchBytes*4/3 + 1000, partitions * watchBytes / 2} {
		b.open()
		b.produce(10, 0)
		r := b.await(inSession(fetchFrom(12, 500, make([]int64, partitions)...), 0, 0))
		if got := batchCounts(listedIn(r)); r.SessionID != 0 || len(got) != partitions || got[0] == 0 ||
			b.session.watches.polling != (*budget < partitions*watchBytes) {
			t.Errorf("%d bytes: got session %d and %d partitions (polling: %v)", *budget, r.SessionID, len(got), b.session.watches.polling)
		}
		b.socket.Close()
		b.run()
	}

	// A Fetch that loses its session while it waits must tell the client.
	*budget = 2 * partitions * watchBytes
	b.open()
	id := b.await(inSession(fetchFrom(12, 500, slices.Insert(make([]int64, partitions-1), 0, 2)...), 0, 0)).SessionID
	b.fetch(inSession(fetchFrom(12, 30_000), id, 1))
	b.expectWaiting()
	b.session.watches.startPolling()
	b.reactor.Tick()
	if r := b.endWait(12); id == 0 || r.SessionID != 0 || code(r.ErrorCode) != codeFetchSessionNotFound || b.charged() != 0 {
		t.Errorf("got %+v with %d bytes charged, want session %d to end", r, b.charged(), id)
	}
}

// After a successful response with the session ID 0, franz-go would stop asking for sessions.
func TestEvictedFetchSessionIsNotFoundAndCanBeReopened(t *testing.T) {
	const partitions = 1000
	b := newShardBench(t, 2, partitions)
	id := b.await(inSession(fetchFrom(12, 500, 0, 0), 0, 0)).SessionID
	b.produce(10, 0)
	b.reactor.Memory.KafkaWatches.Max = partitions*watchBytes*4/3 + 1000 // room only for the watches
	all := fetchFrom(12, 500, make([]int64, partitions)...)
	if r := b.await(inSession(all, id, 1)); code(r.ErrorCode) != codeFetchSessionNotFound || len(r.Topics) > 0 {
		t.Fatalf("got error %d and %d partitions, want only FETCH_SESSION_ID_NOT_FOUND", r.ErrorCode, len(listedIn(r)))
	}
	b.expectNoBatchesHeld()

	b.reactor.Memory.KafkaWatches.Max *= 2
	if r := b.await(inSession(all, 0, 0)); r.SessionID == 0 || batchCounts(listedIn(r))[0] != 1 {
		t.Errorf("got session %d and %+v, want a new session and the batch", r.SessionID, listedIn(r)[0])
	}
}

// changedView is a later view than the bench's.
type changedView struct{ core.View }

func (v changedView) Epoch() uint64 { return v.View.Epoch() + 1 }

// ledElsewhere is a view in which node 2 has taken over the second partition.
type ledElsewhere struct{ changedView }

func (v ledElsewhere) TopicByName(name string) *core.Topic {
	t := *v.View.TopicByName(name)
	t.Partitions = slices.Clone(t.Partitions)
	t.Partitions[1].Leader, t.Partitions[1].Voters = 2, []core.NodeID{2}
	return &t
}

func TestQuietPartitionsGetErrors(t *testing.T) {
	for name, change := range map[string]func(*shardBench){
		"a new leader": func(b *shardBench) { b.views.Publish(ledElsewhere{changedView{b.node.View}}) },
		"a shutdown":   func(b *shardBench) { b.reactor.Drain() },
	} {
		b := newShardBench(t, 2, 2)
		id := b.openSession()
		change(b)
		b.fetch(inSession(fetchFrom(12, 500), id, 1))
		if got := b.response(); code(got[len(got)-1].ErrorCode) != codeNotLeader || got[len(got)-1].Partition != 1 {
			t.Errorf("%s: got %+v, want NOT_LEADER_OR_FOLLOWER", name, got)
		}
	}
}

func TestIncrementalFetchChecksPermissions(t *testing.T) {
	b := newACLBench(t, accesstest.ACLs("allow User:admin read on topic:orders"))
	b.view.topics = append(b.view.topics, testTopic(2, "secret", 32, 1))
	b.logs[32] = [][]byte{testBatch(t, "value")}
	id := ask(b, inSession(fetchFrom(12, 0, 0, 0), 0, 0), kmsg.NewPtrFetchResponse()).SessionID
	m := inSession(fetchFrom(12, 0, 0), id, 1)
	m.Topics[0].Topic = "secret"
	for ; m.SessionEpoch < 3; m.SessionEpoch, m.Topics = m.SessionEpoch+1, nil {
		got := listedIn(ask(b, m, kmsg.NewPtrFetchResponse()))
		if len(got) != 1 || code(got[0].ErrorCode) != codeTopicNotAllowed || len(got[0].RecordBatches) > 0 {
			t.Errorf("epoch %d: got %+v, want TOPIC_AUTHORIZATION_FAILED", m.SessionEpoch, got)
		}
	}
}

func TestIncrementalFetchRedirectsToANewRack(t *testing.T) {
	b := newRackedBench(t, 1)
	id := ask(b, inSession(fetchFrom(12, 0, 1, 0), 0, 0), kmsg.NewPtrFetchResponse()).SessionID
	m := inSession(fetchFrom(12, 0), id, 1)
	m.Rack = "b"
	if got := listedIn(ask(b, m, kmsg.NewPtrFetchResponse())); len(got) != 1 || got[0].PreferredReadReplica != 2 {
		t.Errorf("got %+v, want only the preferred replica 2", got)
	}
}
