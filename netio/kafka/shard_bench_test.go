package kafka

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// shardBench is a reactor with real shards, a topic "orders" and one consumer's connection.
type shardBench struct {
	*bench
	node  *shardtest.Node
	topic *core.Topic
	links []*mail.Link

	requests map[mail.RequestKind]int // that the shards have received
	parts    int                      // in their fetch sets

	second       *testSocket // another connection that gets its responses, or nil
	kicked, slow bool
	kicks        int
}

// Kick asks for another turn of the reactor.
func (b *shardBench) Kick() { b.kicked, b.kicks = true, b.kicks+1 }

// reactorClock is the node's clock. If the bench is slow, each reading ends a time slice.
type reactorClock struct {
	core.Clock
	bench *shardBench
}

func (c reactorClock) Monotonic() int64 {
	if c.bench.slow {
		c.bench.node.Clock.Advance(250 * time.Microsecond)
	}
	return c.Clock.Monotonic()
}

func newShardBench(t *testing.T, shards, partitions int, change ...func(*port.Options)) *shardBench {
	b := &shardBench{bench: newBench(t), node: shardtest.New(t, shards, change...),
		requests: map[mail.RequestKind]int{}}
	b.topic = b.node.Create("orders", uint32(partitions))
	b.views.Publish(b.node.View)
	for range shards {
		b.links = append(b.links, &mail.Link{Requests: ring.NewSPSC[mail.Request](4096),
			Responses: ring.NewSPSC[mail.Response](4096), Shard: noKicks{}, Reactor: b})
	}
	b.reactor = NewFactory(netio.NewReactor(netio.ReactorOptions{Clock: reactorClock{b.node.Clock, b}, Views: b.views,
		Links: b.links, Settings: netio.Settings{NodeID: 1, SendBufferMax: 8 << 20,
			UnauthenticatedMax: 16, SlowReaderTimeout: 30e9}}), b.reactor.settings, nil).(*reactor)
	b.open()
	return b
}

// deliver passes the reactor's requests to the shards, and reports whether there were any.
func (b *shardBench) deliver() (moved bool) {
	for i, link := range b.links {
		for q := link.Requests.Peek(); q != nil; q = link.Requests.Peek() {
			b.requests[q.Kind]++
			if set, ok := q.Body.(*mail.FetchSet); ok {
				b.parts += len(set.Parts)
			}
			b.node.Machines[i].Receive(q)
			link.Requests.Advance()
			moved = true
		}
		link.Requests.Free()
	}
	return moved
}

// run steps the shards and the reactor until all are idle.
func (b *shardBench) run() {
	for moved := true; moved; {
		moved = b.deliver()
		b.node.RunUntilIdle()
		for i, out := range b.node.Outs {
			for _, a := range out.Responses {
				ours := a.Conn == b.socket.conn.Ref() || b.second != nil && a.Conn == b.second.conn.Ref()
				if !ours || a.Kind == mail.ResponseProduce {
					b.reactor.Return(core.ShardID(i), a.Batches)
				} else if !b.links[i].Responses.Push(a) {
					b.t.Fatal("the ring of answers is full")
				}
				moved = true
			}
			out.Responses = out.Responses[:0]
		}
		b.kicked = false
		b.reactor.Turn()
		moved = moved || b.kicked || slices.ContainsFunc(b.links, func(l *mail.Link) bool { return l.Requests.Len() > 0 })
	}
}

// pass advances the clock. The reactor does not tick.
func (b *shardBench) pass(d time.Duration) {
	b.node.Clock.Advance(d)
	b.run()
}

// produce appends a batch with a value of the given size to each of the partitions.
func (b *shardBench) produce(size int, partitions ...int) {
	batch := testBatch(b.t, string(make([]byte, size)))
	for _, number := range partitions {
		q := b.node.ProduceBatch(b.topic.Partitions[number].ID, bytes.Clone(batch))
		b.node.Send(&q)
	}
	b.run()
}

// fetch sends a Fetch, after resetting the counts.
func (b *shardBench) fetch(m *kmsg.FetchRequest) {
	clear(b.requests)
	b.parts = 0
	b.receive(request(1, m))
	b.run()
}

func (b *shardBench) expectWaiting() {
	b.t.Helper()
	if len(b.socket.sent) != 0 || b.session.ended {
		b.t.Fatalf("the Fetch should be waiting, but %d bytes were sent (closed: %v)",
			len(b.socket.sent), b.session.ended)
	}
}

// response returns the partitions of the response. All of its memory must have been released.
func (b *shardBench) response() []kmsg.FetchResponseTopicPartition {
	b.t.Helper()
	parts := next(b.bench, 1, 12, kmsg.NewPtrFetchResponse()).Topics[0].Partitions
	b.expectNoBatchesHeld()
	return parts
}

func (b *shardBench) expectNoBatchesHeld() {
	b.t.Helper()
	for i, m := range b.node.Machines {
		if m.Memory.Responses != 0 {
			b.t.Errorf("shard %d still holds %d bytes for responses", i, m.Memory.Responses)
		}
	}
}

// connections returns how many shards have state for a connection.
func (b *shardBench) connections() (count int) {
	for _, m := range b.node.Machines {
		count += m.ConnectionCount()
	}
	return count
}

// reads returns how many times the shards have read a log for a consumer.
func (b *shardBench) reads() (count int) {
	for _, m := range b.node.Machines {
		stats := m.Store.Stats()
		count += int(stats.ReadsCached + stats.ReadsDisk)
	}
	return count
}
