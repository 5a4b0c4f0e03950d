package netio

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// moveTest plays two shards, between which the first partition of testTopic moves.
type moveTest struct {
	*testing.T
	reactor *Reactor
	links   []*mail.Link
	socket  *testSocket
	id      core.PartitionID
}

func newMoveTest(t *testing.T) *moveTest {
	r, _, links := testReactor(2)
	m := &moveTest{T: t, reactor: r, links: links, socket: &testSocket{}, id: testTopic.Partitions[0].ID}
	m.socket.conn = r.Open(m.socket, echo("a"), Address{})
	r.views.Shards.Set(m.id, 0)
	return m
}

func (m *moveTest) notify(from core.ShardID, kind mail.ResponseKind) {
	m.links[from].Responses.Push(mail.Response{Kind: kind, Partition: m.id})
	m.reactor.Turn()
}

func (m *moveTest) pause(from core.ShardID) {
	m.notify(from, mail.ResponsePause)
	m.want(from, mail.RequestPaused)
}

func (m *moveTest) resume(from, to core.ShardID) {
	m.reactor.views.Shards.Set(m.id, to)
	m.notify(from, mail.ResponseResume)
}

// want checks the kinds of all requests that a shard has got, and returns the requests.
func (m *moveTest) want(shard core.ShardID, kinds ...mail.RequestKind) (got []mail.Request) {
	m.Helper()
	m.reactor.Flush()
	for q, ok := m.links[shard].Requests.Pop(); ok; q, ok = m.links[shard].Requests.Pop() {
		if got = append(got, q); len(got) > len(kinds) || q.Kind != kinds[len(got)-1] {
			m.Fatalf("request %d of shard %d has kind %d, want the kinds %v", len(got), shard, q.Kind, kinds)
		}
	}
	if len(got) < len(kinds) {
		m.Fatalf("shard %d got %d requests, want the kinds %v", shard, len(got), kinds)
	}
	return got
}

// begin starts to receive a batch, of which the given bytes have arrived.
func (m *moveTest) begin(batch []byte, arrived int) *Ingest {
	in := new(NewIngest(m.socket.conn))
	if e := in.Begin(&Destination{Topic: testTopic, Partition: &testTopic.Partitions[0]}, len(batch), batch[:arrived]); e != nil {
		m.Fatal(e)
	}
	return in
}

func (m *moveTest) slabsOut(shard core.ShardID) int { return m.links[shard].Arena.(*testSlabs).out }

// wantBatches checks that a shard gets the batches in order, and that only its own arena holds them.
func (m *moveTest) wantBatches(shard core.ShardID, batches ...[]byte) {
	m.Helper()
	kinds := make([]mail.RequestKind, len(batches))
	for i := range kinds {
		kinds[i] = mail.RequestProduce
	}
	got := m.want(shard, kinds...)
	if n := m.slabsOut(1 - shard); n != 0 || m.slabsOut(shard) == 0 {
		m.Errorf("shard %d's arena has %d slabs in use, and the other one has %d", shard, m.slabsOut(shard), n)
	}
	for i := range got {
		if !bytes.Equal(batchOf(&got[i]), batches[i]) {
			m.Errorf("batch %d differs", i)
		}
		got[i].Slab.Release()
	}
	if n := m.slabsOut(shard); n != 0 {
		m.Errorf("%d slabs are lost", n)
	}
}

func TestHeldBatchesReachThePartitionsShardInOrder(t *testing.T) {
	for name, to := range map[string]core.ShardID{"moved": 1, "canceled": 0} {
		t.Run(name, func(t *testing.T) {
			m := newMoveTest(t)
			batches := [][]byte{testBatch(t, 1, 100), testBatch(t, 1, 100<<10), testBatch(t, 2, 100), testBatch(t, 3, 100)}
			m.pause(0)
			for _, batch := range batches {
				m.begin(batch, len(batch))
			}
			m.want(0)
			m.want(1)
			if n := m.slabsOut(0); n != 0 {
				t.Errorf("held batches use %d slabs of the old shard", n)
			}
			m.resume(0, to)
			m.wantBatches(to, batches...)
		})
	}
}

func TestBatchThatArrivesDuringMovesReachesTheLastShard(t *testing.T) {
	for _, secondMove := range []bool{false, true} {
		m, batch := newMoveTest(t), testBatch(t, 1, 100<<10)
		in, last := m.begin(batch, 1000), core.ShardID(1)
		m.pause(0)
		m.resume(0, 1)
		if secondMove {
			m.pause(1)
		}
		if e := in.More(batch[1000:]); e != nil {
			t.Fatal(e)
		}
		if secondMove {
			last = 0
			m.resume(1, last)
		}
		m.wantBatches(last, batch)
	}
}

func TestDisconnectFollowsAWorkersHeldAckToTheNewShard(t *testing.T) {
	m := newMoveTest(t)
	m.pause(0)
	m.socket.conn.Submit(m.reactor.Shard(m.id), &mail.Request{Kind: mail.RequestSettle, Partition: m.id})
	m.socket.conn.OnClose()
	m.want(0)
	m.resume(0, 1)
	m.want(0, mail.RequestDisconnect)
	m.want(1, mail.RequestSettle, mail.RequestDisconnect)
}

func TestNextPauseWaitsForTheEndOfThePreviousOne(t *testing.T) {
	m := newMoveTest(t)
	m.pause(0)
	m.socket.conn.Submit(m.reactor.Shard(m.id), &mail.Request{Kind: mail.RequestDescribe, Partition: m.id})
	m.notify(1, mail.ResponsePause) // the reactor reads this ring first
	m.want(1)
	m.resume(0, 1)
	m.want(1, mail.RequestDescribe, mail.RequestPaused)
}
