package queue

import (
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A group with a filter has a scanner, which settles the records that don't match (scan.go). It does so
// even without workers, so that other groups' messages neither count as jobs nor hold back retention.
// See docs/adr/0020-queue-order-and-limits.md.

const (
	// sampleRecordsMax is about how many recent records a matchSample represents.
	sampleRecordsMax = 1 << 16

	// skipDelay and skipOpsMax bound how long and how many skips wait for another op to be written with.
	skipDelay  = 100 * time.Millisecond
	skipOpsMax = 64
)

// selector decides which records are jobs for a group. It is immutable, so worker goroutines may use it.
type selector struct {
	group       string
	filter      core.QueueFilter // the current one
	history     []parsedFilter
	othersUntil int64 // only the current filter applies from this offset on
}

type parsedFilter struct {
	window.Filter
	filter core.QueueFilter
}

// addSkip settles offsets that the window has already passed. With a filter, it delays the write, because
// every produce would otherwise be followed by a second fsync. After a restart, they are just scanned again.
func (v *level) addSkip(base, next int64) {
	q, op := v.queue, window.Op{Kind: window.Settle, Level: v.number, Base: base, Next: next}
	q.pending.ops = window.Add(q.pending.ops, op)
	if q.filter.selector != nil && !q.pending.dirty {
		sortOps(q) // merges each priority level's skips
	}
	if q.filter.selector == nil || len(q.pending.ops) >= skipOpsMax {
		q.markDirty()
	} else if q.wakeup.skipsDue == 0 {
		q.wakeup.skipsDue = q.shard().Now + int64(skipDelay)
		q.arm()
	}
}

// writeSkips ends the delay of the skips that have not been written yet.
func (q *queueGroup) writeSkips() {
	if q.wakeup.skipsDue = 0; len(q.pending.ops) > 0 {
		q.markDirty()
	}
}

// Selector returns a function that reports whether a group's filters select a record, and whether they surely
// did when the group scanned it. Unlike the group's state, the function may be used on a worker goroutine. Job
// must have accepted the group.
func (p *Partition) Selector(group string) func(proto.Batch, *proto.Record) (selected, surely bool) {
	s := p.byName[group].newSelector()
	return func(b proto.Batch, r *proto.Record) (selected, surely bool) {
		selected = s.selects(b, r)
		return selected, selected && (len(s.history) == 0 || len(deadletter.ReplayGroup(b, r)) > 0 || s.inHistory(r, r.Offset))
	}
}

// HasJob reports whether a group's windows hold an unfinished job at an offset.
func (p *Partition) HasJob(group string, offset int64) bool {
	q := p.byName[group]
	return q != nil && slices.ContainsFunc(q.levels, func(v *level) bool {
		info, ok := v.window.Find(offset, nil)
		return ok && info.Offset == offset
	})
}

// selects reports whether a record is a job. A replayed dead letter is one for the group that it names,
// even if that group's filter has changed.
func (s *selector) selects(b proto.Batch, r *proto.Record) bool {
	if only := deadletter.ReplayGroup(b, r); len(only) > 0 {
		return string(only) == s.group
	}
	return matches(s.filter, r) || r.Offset < s.othersUntil && s.inHistory(r, math.MaxInt64)
}

// inHistory reports whether a record is selected by a filter that was set before the group scanned an offset.
func (s *selector) inHistory(r *proto.Record, scanned int64) bool {
	for i := range s.history {
		if f := &s.history[i]; f.From <= scanned && r.Offset < f.Until && matches(f.filter, r) {
			return true
		}
	}
	return false
}

func matches(filter core.QueueFilter, r *proto.Record) bool {
alternatives:
	for _, terms := range filter {
		for i := range terms {
			if !matchesTerm(&terms[i], r) {
				continue alternatives
			}
		}
		return true
	}
	return len(filter) == 0
}

// matchesTerm treats a null key or header value as empty. Of several headers with one name, any may match.
func matchesTerm(term *core.FilterTerm, r *proto.Record) bool {
	if term.Header == "" {
		return term.Matches(r.Key)
	}
	for i := range r.Headers {
		if h := &r.Headers[i]; string(h.Key) == term.Header && term.Matches(h.Value) {
			return true
		}
	}
	return false
}

// matchSample counts how many offsets held a record that matched a filter.
type matchSample struct{ offsets, matched int64 }

// add includes a newer sample, and gives older ones less weight.
func (s *matchSample) add(newer matchSample) {
	if s.offsets > sampleRecordsMax {
		s.offsets, s.matched = s.offsets/2, s.matched/2
	}
	s.offsets, s.matched = s.offsets+newer.offsets, s.matched+newer.matched
}

// skipped estimates how many of some unread offsets have no job. Without a sample, that is none.
func (s matchSample) skipped(offsets int64) int64 {
	if s.offsets == 0 || offsets <= 0 {
		return 0
	}
	return offsets - int64(float64(offsets)*float64(s.matched)/float64(s.offsets)+0.5)
}
