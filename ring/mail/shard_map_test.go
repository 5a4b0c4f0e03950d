package mail

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// placer creates topics on a node.
type placer struct {
	ShardMap
	shards int
	random *rand.Rand
	next   core.PartitionID
}

func newPlacer(shards int) *placer {
	return &placer{shards: shards, random: rand.New(rand.NewPCG(1, 2)), next: core.PartitionIDStriped}
}

func (p *placer) create(partitions int) (ids []core.PartitionID) {
	var topic core.TopicID
	binary.BigEndian.PutUint64(topic[8:], p.random.Uint64())
	for range partitions {
		ids, p.next = append(ids, p.next), p.next+1
	}
	p.Place(topic, ids, p.shards)
	return ids
}

func (p *placer) perShard(ids []core.PartitionID) []int {
	counts := make([]int, p.shards)
	for _, id := range ids {
		counts[p.Shard(id, p.shards)]++
	}
	return counts
}

// Only the first partition of each group of topics is busy, as with a queue and its dead-letter topic.
func TestNoPatternOfTopicsLeavesShardsIdle(t *testing.T) {
	const busyPerShard = 100
	for _, shards := range []int{2, 3, 8} {
		for _, partitions := range []int{1, 2, shards} {
			for topics := 1; topics <= 9; topics++ {
				p := newPlacer(shards)
				var busy []core.PartitionID
				for range busyPerShard * shards {
					busy = append(busy, p.create(partitions)[0])
					for range topics - 1 {
						p.create(partitions)
					}
				}
				if counts := p.perShard(busy); slices.Min(counts) < busyPerShard/2 || slices.Max(counts) > busyPerShard*3/2 {
					t.Errorf("groups of %d topics with %d partitions each: the shards have %v busy partitions",
						topics, partitions, counts)
				}
			}
		}
	}
}

func TestEachTopicAndTheNodeAreSpreadEvenly(t *testing.T) {
	p := newPlacer(8)
	var all []core.PartitionID
	for range 500 {
		ids := p.create(1 + p.random.IntN(40))
		all = append(all, ids...)
		if counts := p.perShard(ids); slices.Max(counts)-slices.Min(counts) > 1 {
			t.Fatalf("a topic's partitions per shard are %v", counts)
		}
		if counts := p.perShard(all); slices.Max(counts)-slices.Min(counts) > 2 {
			t.Fatalf("the node's partitions per shard are %v", counts)
		}
	}
}

func TestNewPartitionsFillTheShardsThatDeletionsHaveEmptied(t *testing.T) {
	p := newPlacer(4)
	for _, id := range p.create(40) {
		if p.Shard(id, p.shards) == 2 {
			p.Delete(id)
		}
	}
	for range 10 {
		if got := p.Shard(p.create(1)[0], p.shards); got != 2 {
			t.Fatalf("a new partition is on shard %d, want 2", got)
		}
	}
}

func TestShardMapKeepsNoPagesForDeletedPartitions(t *testing.T) {
	p := newPlacer(4)
	kept := p.create(1)[0]
	p.Set(kept, 3)
	for range 100 * shardPageEntries {
		p.Delete(p.create(1)[0])
	}
	if pages := len(*p.pages.Load()); pages > 2 || p.Shard(kept, p.shards) != 3 {
		t.Errorf("the map has %d pages, and the remaining partition is on shard %d", pages, p.Shard(kept, p.shards))
	}
}

func TestShardLookupAllocatesNothing(t *testing.T) {
	p := newPlacer(4)
	id := p.create(1000)[500]
	if n := testing.AllocsPerRun(100, func() { p.Shard(id, p.shards); p.Shard(id+1e6, p.shards) }); n != 0 {
		t.Errorf("a lookup allocates %v times", n)
	}
}

func BenchmarkShardLookup(b *testing.B) {
	p := newPlacer(16)
	ids := p.create(1024)
	for i := 0; b.Loop(); i++ {
		p.Shard(ids[i%len(ids)], p.shards)
	}
}
