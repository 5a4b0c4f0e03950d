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
