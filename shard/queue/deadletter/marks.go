package deadletter

import (
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/proto"
)

// Marks are the replayed and discarded messages of one partition. All others are waiting.
//
// Invariants: the ranges are sorted, not empty and not waiting. They don't overlap, and two that touch
// have different states.
type Marks []proto.DeadLetterRange

// From returns the ranges that end after an offset. The first one may start before it.
func (m Marks) From(offset int64) Marks {
	return m[sort.Search(len(m), func(i int) bool { return m[i].NextOffset > offset }):]
}

// State returns the state of one message.
func (m Marks) State(offset int64) proto.DeadLetterState {
	if rest := m.From(offset); len(rest) > 0 && rest[0].BaseOffset <= offset {
		return rest[0].State
	}
	return proto.DeadLetterStateWaiting
}

// Count returns the number of messages in [base, next) that have a state other than waiting.
func (m Marks) Count(state proto.DeadLetterState, base, next int64) (n int64) {
	for _, r := range m.From(base) {
		if r.State == state {
			n += max(0, min(r.NextOffset, next)-max(r.BaseOffset, base))
		}
	}
	return n
}

// FirstWaiting returns the first offset from start on that is not marked.
func (m Marks) FirstWaiting(start int64) int64 {
	for _, r := range m.From(start) {
		if r.BaseOffset > start {
			break
		}
		start = r.NextOffset
	}
	return start
}

// WaitingBytes estimates the size of the waiting messages in a log with the offsets [base, next). They are assumed
// to be as large as their marked neighbors. bytesFrom returns the size of the log from an offset on.
func (m Marks) WaitingBytes(base, next int64, bytesFrom func(offset int64) int64) int64 {
	if base = m.FirstWaiting(base); base >= next {
		return 0
	}
	marked := m.Count(proto.DeadLetterStateReplayed, base, next) + m.Count(proto.DeadLetterStateDiscarded, base, next)
	return int64(float64(bytesFrom(base)) * (1 - float64(marked)/float64(next-base)))
}

// Waiting returns the parts of a range that are waiting. They keep the range's state.
func (m Marks) Waiting(of proto.DeadLetterRange) (parts []proto.DeadLetterRange) {
	for _, r := range m.From(of.BaseOffset) {
		if r.BaseOffset >= of.NextOffset {
			break
		}
		if r.BaseOffset > of.BaseOffset {
			parts = append(parts, proto.DeadLetterRange{BaseOffset: of.BaseOffset, NextOffset: r.BaseOffset, State: of.State})
		}
		of.BaseOffset = r.NextOffset
	}
	if of.BaseOffset < of.NextOffset {
		parts = append(parts, of)
	}
	return parts
}

// Set gives the messages of a range its state.
func (m *Marks) Set(r proto.DeadLetterRange) {
	all := *m
	// The ranges in all[from:to] overlap or touch r.
	from := len(all) - len(all.From(r.BaseOffset-1))
	to := sort.Search(len(all), func(i int) bool { return all[i].BaseOffset > r.NextOffset })
	parts := append(make(Marks, 0, 3), r)
	if from < to {
		if last := all[to-1]; last.State == r.State {
			parts[0].NextOffset = max(r.NextOffset, last.NextOffset)
		} else if last.BaseOffset = r.NextOffset; last.BaseOffset < last.NextOffset {
			parts = append(parts, last)
		}
		if first := all[from]; first.State == r.State {
			parts[0].BaseOffset = min(r.BaseOffset, first.BaseOffset)
		} else if first.NextOffset = r.BaseOffset; first.BaseOffset < first.NextOffset {
			parts = slices.Insert(parts, 0, first)
		}
	}
	*m = slices.Replace(all, from, to, parts...)
}

// WithReplayed returns a copy in which the waiting messages of some ranges are replayed. The ranges may
// overlap and come in any order.
func (m Marks) WithReplayed(ranges []proto.DeadLetterRange) Marks {
	if len(ranges) == 0 {
		return m
	}
	var all Marks
	for _, r := range ranges {
		if r.State = proto.DeadLetterStateReplayed; r.BaseOffset < r.NextOffset {
			all.Set(r)
		}
	}
	for _, r := range m {
		all.Set(r)
	}
	return all
}

// SplitReplayGroups interprets the groups in which replays stored their progress in a partition before
// feature level 9. It returns the messages that were replayed without filters or one by one, and the other
// groups. Their names have only a hash of their filters.
func SplitReplayGroups(topic string, partition uint32, groups []proto.ReplayGroup) (replayed []proto.DeadLetterRange,
	others []proto.ReplayGroup) {
	unfiltered := proto.ReplayGroupName(topic, "")
	for _, g := range groups {
		switch g.Group {
		case unfiltered:
			replayed = append(replayed, proto.DeadLetterRange{NextOffset: g.Committed})
		case proto.ReplayGroupName(topic, "", [2]string{"message", fmt.Sprintf("%d@%d", partition, g.Committed-1)}):
			replayed = append(replayed, proto.DeadLetterRange{BaseOffset: g.Committed - 1, NextOffset: g.Committed})
		default:
			others = append(others, g)
		}
	}
	return replayed, others
}
