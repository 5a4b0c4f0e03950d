package mail

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// Place adds entries for some partitions of a topic that have none. It shifts their default shards by one
// amount, which keeps them spread as evenly as their IDs are. It takes the shift that adds them to the fewest
// partitions. The topic's random ID breaks ties, because topics are often created in patterns of which only
// the first is busy, such as a queue and its dead-letter topic.
func (m *ShardMap) Place(topic core.TopicID, ids []core.PartitionID, shards int) {
	var added [core.ShardsMax]int64 // by default shard
	for _, id := range ids {
		added[core.ShardOf(id, shards)]++
	}
	var best []int
	least := int64(math.MaxInt64)
	for shift := range shards {
		var crowding int64
		for shard := range shards {
			crowding += added[shard] * int64(m.counts[(shard+shift)%shards].Load())
		}
		if crowding < least {
			best, least = best[:0], crowding
		}
		if crowding == least {
			best = append(best, shift)
		}
	}
	shift := best[binary.BigEndian.Uint64(topic[8:])%uint64(len(best))]
	for _, id := range ids {
		m.Set(id, core.ShardID((int(core.ShardOf(id, shards))+shift)%shards))
	}
}
