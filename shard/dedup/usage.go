package dedup

import "github.com/pulsemq/pulsemq/core"

// freeFactor limits a topic to this multiple of the capacity that is still free.
const freeFactor = 4

// Usage divides a shard's capacity for deduplication IDs among its topics. A topic's limit depends
// on how much capacity is still free. IDs cannot be evicted early, so each topic must leave room
// for topics that become busy later. A single topic gets four fifths, and busy topics converge to
// equal shares as their IDs expire.
type Usage struct {
	tally
	next tally // the count in progress
}

type tally struct {
	total   int
	byTopic map[core.TopicID]int
}

// Add records new IDs of a topic. The count in progress may already have passed their partition.
func (s *Usage) Add(topic core.TopicID, ids int) {
	s.add(topic, ids)
	s.next.add(topic, ids)
}

func (s *tally) add(topic core.TopicID, ids int) {
	if s.byTopic == nil {
		s.byTopic = make(map[core.TopicID]int)
	}
	s.byTopic[topic] += ids
	s.total += ids
}

// Available returns how many more IDs a topic may add, given the shard's total capacity.
func (s *Usage) Available(topic core.TopicID, capacity int) int {
	return max(0, freeFactor*(capacity-s.total)-s.byTopic[topic]) / (freeFactor + 1)
}

// BeginCount begins a new count. The previous one applies until EndCount.
func (s *Usage) BeginCount() {
	s.next.total = 0
	clear(s.next.byTopic)
}

// Count adds the IDs of one partition to the count in progress.
func (s *Usage) Count(topic core.TopicID, ids int) { s.next.add(topic, ids) }

// EndCount makes the new count apply.
func (s *Usage) EndCount() { s.tally, s.next = s.next, s.tally }
