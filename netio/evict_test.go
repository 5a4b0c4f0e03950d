package netio

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// The shards cache every batch, and evict only when the reactor asks them to. The producer writes to
// one shard and then to the other, so the first is idle while it holds most of the arena.
func TestCachedBatchesAreEvictedBeforeOneIsRejected(t *testing.T) {
	const arenaBytes = 16 << 20
	r, _, links := testReactor(2)
	memory, err := arena.New(arenaBytes)
	if err != nil {
		t.Fatal(err)
	}
	for i, share := range memory.Divide(2, arenaBytes/8, 1) {
		links[i].Arena = share
	}
	s := &testSocket{}
	s.conn = r.Open(s, echo("a"), Address{})
	in, batch := NewIngest(s.conn), testBatch(t, 1, 200<<10)
	var cached [2][]*core.Slab
	for shard := range core.ShardID(2) {
		partition := &core.TopicPartition{ID: 16, Leader: 1}
		for r.Shard(partition.ID) != shard {
			partition.ID++
		}
		for n := range 2 * arenaBytes / len(batch) {
			if e := in.Begin(&Destination{Topic: testTopic, Partition: partition}, len(batch), batch); e != nil {
				t.Fatalf("batch %d for shard %d: %v", n, shard, e)
			}
			r.Flush()
			q, _ := links[shard].Requests.Pop()
			cached[shard] = append(cached[shard], q.Slab)
			for i, link := range links {
				for bytes := link.Evict.Swap(0); bytes > 0; cached[i] = cached[i][1:] {
					bytes -= int64(len(cached[i][0].Bytes))
					cached[i][0].Release()
				}
			}
		}
		if bytes := len(cached[shard]) * 256 << 10; bytes < arenaBytes/8 {
			t.Errorf("shard %d caches only %d bytes", shard, bytes)
		}
	}
	for _, slab := range append(cached[0], cached[1]...) {
		slab.Release()
	}
	if err := memory.Close(); err != nil {
		t.Error(err)
	}
}

// An idle shard caches less than its guarantee, but has slabs in so many blocks that the other
// shard's largest batch doesn't fit.
func TestIdleShardMakesRoomForAnotherShardsLargestBatch(t *testing.T) {
	const arenaBytes, largest = 64 << 20, 14 << 20
	r, _, links := testReactor(2)
	memory, err := arena.New(arenaBytes)
	if err != nil {
		t.Fatal(err)
	}
	for i, share := range memory.Divide(2, arenaBytes/4, 1) {
		links[i].Arena = share
	}
	busy, idle := links[0], links[1]
	var cached, evicted []*core.Slab
	for range 26 { // the shards take turns, so they share each block
		cached = append(cached, idle.Arena.Get(512<<10))
		for range 3 {
			evicted = append(evicted, busy.Arena.Get(512<<10))
		}
	}
	for _, slab := range evicted {
		slab.Release()
	}
	if busy.Arena.Get(largest) != nil {
		t.Fatal("the batch fits without an eviction")
	}
	if e := r.noSlab(0, largest); e != ErrOverloaded {
		t.Fatalf("got %v, want OVERLOADED", e)
	}
	for bytes := idle.Evict.Swap(0); bytes > 0 && len(cached) > 0; cached = cached[1:] {
		bytes -= int64(len(cached[0].Bytes))
		cached[0].Release()
	}
	slab := busy.Arena.Get(largest)
	if slab == nil {
		t.Fatal("the retry got no memory either")
	}
	for _, slab := range append(cached, slab) {
		slab.Release()
	}
	if err := memory.Close(); err != nil {
		t.Error(err)
	}
}
