package ledger

import (
	"maps"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// freeFactor limits a topic to this multiple of the capacity that is still free.
const freeFactor = 4

// NodeIDUsage holds the usage of all of a node's shards. They share one capacity, so a partition has the same room
// on each of them. It is safe for concurrent use.
type NodeIDUsage struct {
	total   atomic.Int64
	byShard [core.ShardsMax]atomic.Pointer[map[core.TopicID]int] // as of each shard's last count; never modified
	version atomic.Uint64                                        // rises after each change of byShard
}

// IDUsage is a shard's part in dividing a node's capacity for deduplication IDs among its topics. A topic's limit
// depends on how much capacity is still free. IDs cannot be evicted early, so each topic must leave room
// for topics that become busy later. A single topic gets four fifths, and busy topics converge to
// equal shares as their IDs expire.
type IDUsage struct {
	tally
	next tally // the count in progress

	node      *NodeIDUsage
	shard     core.ShardID
	elsewhere map[core.TopicID]int // caches the sums of the other shards
	version   uint64               // of the node when that cache was cleared
}

type tally struct {
	total   int
	byTopic map[core.TopicID]int
}

// NewIDUsage returns the empty usage of one of a node's shards.
func NewIDUsage(node *NodeIDUsage, shard core.ShardID) IDUsage {
	return IDUsage{node: node, shard: shard, elsewhere: make(map[core.TopicID]int)}
}

// Add records new IDs of a topic. The count in progress may already have passed their partition.
func (s *IDUsage) Add(topic core.TopicID, ids int) {
	if ids != 0 {
		s.add(topic, ids)
		s.next.add(topic, ids)
		s.node.total.Add(int64(ids))
	}
}

// Transfer records that a partition has arrived with some IDs, or left with them if the number is negative. The
// caller must restart the count in progress.
func (s *IDUsage) Transfer(topic core.TopicID, ids int) {
	s.Add(topic, max(ids, -s.byTopic[topic]))
	s.publish()
}

func (s *tally) add(topic core.TopicID, ids int) {
	if s.byTopic == nil {
		s.byTopic = make(map[core.TopicID]int)
	}
	s.byTopic[topic] += ids
	s.total += ids
}

// Available returns how many more IDs a topic may add, given the node's total capacity.
func (s *IDUsage) Available(topic core.TopicID, capacity int) int {
	free, used := capacity-int(s.node.total.Load()), s.byTopic[topic]+s.onOtherShards(topic)
	return max(0, freeFactor*free-used) / (freeFactor + 1)
}

// onOtherShards returns the IDs that a topic had on the other shards at their last counts.
func (s *IDUsage) onOtherShards(topic core.TopicID) int {
	if version := s.node.version.Load(); version != s.version {
		s.version = version
		clear(s.elsewhere)
	}
	ids, cached := s.elsewhere[topic]
	if !cached {
		for shard := range s.node.byShard {
			if byTopic := s.node.byShard[shard].Load(); byTopic != nil && shard != int(s.shard) {
				ids += (*byTopic)[topic]
			}
		}
		s.elsewhere[topic] = ids
	}
	return ids
}

// publish shows the other shards this one's usage by topic, if that has changed.
func (s *IDUsage) publish() {
	var published map[core.TopicID]int
	if last := s.node.byShard[s.shard].Load(); last != nil {
		published = *last
	}
	if !maps.Equal(published, s.byTopic) {
		s.node.byShard[s.shard].Store(new(maps.Clone(s.byTopic)))
		s.node.version.Add(1)
	}
}

// BeginCount begins a new count. The previous one applies until EndCount.
func (s *IDUsage) BeginCount() {
	s.next.total = 0
	clear(s.next.byTopic)
}

// Count adds the IDs of one partition to the count in progress.
func (s *IDUsage) Count(topic core.TopicID, ids int) { s.next.add(topic, ids) }

// EndCount makes the new count apply.
func (s *IDUsage) EndCount() {
	s.node.total.Add(int64(s.next.total - s.total))
	s.tally, s.next = s.next, s.tally
	s.publish()
}
