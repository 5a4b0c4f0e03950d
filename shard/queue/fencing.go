package queue

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// fencingTokensSlack is how many tokens a consumer may store beyond twice the number of its leases.
const fencingTokensSlack = 256

// fencingTokens holds the highest token that a consumer has given to each job. A job that was released
// can return to the same consumer with the same attempt, and only its token distinguishes the two
// deliveries (ADR 19). These are in memory, and hand_off.go stores a copy.
type fencingTokens struct {
	byOffset map[int64]uint64
	kept     int // by the last cleanup
}

// fenced reports whether an outcome is for an earlier delivery of its job.
func (s *consumer) fenced(r *proto.SettledRange) bool {
	return r.FencingToken != 0 && r.FencingToken < s.tokens.byOffset[r.BaseOffset]
}

// storeToken stores the token of an extension that took effect. It drops the tokens of ended leases
// when they have piled up.
func (s *consumer) storeToken(r *proto.SettledRange) {
	t := &s.tokens
	if t.byOffset == nil {
		t.byOffset = map[int64]uint64{}
	}
	t.byOffset[r.BaseOffset] = max(t.byOffset[r.BaseOffset], r.FencingToken)
	if len(t.byOffset) > 2*t.kept+fencingTokensSlack {
		maps.DeleteFunc(t.byOffset, func(offset int64, _ uint64) bool { return !s.holds(offset) })
		t.kept = len(t.byOffset)
	}
}

// holds reports whether the job at an offset is leased to the consumer.
func (s *consumer) holds(offset int64) bool {
	return slices.ContainsFunc(s.queue.levels, func(v *level) bool { return v.window.Holds(s.holder, offset) })
}
