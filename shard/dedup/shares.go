package dedup

import "github.com/pulsemq/pulsemq/core"

// freeFactor limits a topic to this multiple of the capacity that is still free.
const freeFactor = 4

// Shares divides a shard's ID capacity among its topics with a dynamic threshold. IDs cannot be
// evicted early, so each topic must leave room for later ones. A single topic gets four fifths, and
// busy topics converge to equal shares as their IDs leave the window.
type Shares struct {
	total   int
	byTopic map[core.TopicID]int
}

// Add counts IDs that a topic holds.
func (s *Shares) Add(topic core.TopicID, ids int) {
	if s.byTopic == nil {
		s.byTopic = make(map[core.TopicID]int)
	}
	s.byTopic[topic] += ids
	s.total += ids
}

// Room returns how many more IDs a topic may add, given the shard's total capacity.
func (s *Shares) Room(topic core.TopicID, capacity int) int {
	return max(0, freeFactor*(capacity-s.total)-s.byTopic[topic]) / (freeFactor + 1)
}

// Total returns the number of IDs in all topics.
func (s *Shares) Total() int { return s.total }

// Reset begins a new count.
func (s *Shares) Reset() {
	s.total = 0
	clear(s.byTopic)
}
