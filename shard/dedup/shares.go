package dedup

import "github.com/pulsemq/pulsemq/core"

// freeFactor is how many times the free room a topic may hold.
const freeFactor = 4

// Shares divides a shard's room for ids among its topics by a dynamic threshold. Ids cannot be
// taken back from a topic, so each has to leave room for those that come later: one alone gets four
// fifths, and busy ones come to equal shares as their ids leave the window.
type Shares struct {
	total   int
	byTopic map[core.TopicID]int
}

// Add counts ids that a topic holds.
func (s *Shares) Add(topic core.TopicID, ids int) {
	if s.byTopic == nil {
		s.byTopic = make(map[core.TopicID]int)
	}
	s.byTopic[topic] += ids
	s.total += ids
}

// Room is how many more a topic may take, when the shard has memory for so many in all.
func (s *Shares) Room(topic core.TopicID, capacity int) int {
	return max(0, freeFactor*(capacity-s.total)-s.byTopic[topic]) / (freeFactor + 1)
}

// Total is how many all topics hold.
func (s *Shares) Total() int { return s.total }

// Reset begins a new count.
func (s *Shares) Reset() {
	s.total = 0
	clear(s.byTopic)
}
