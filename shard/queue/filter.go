package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A group with a filter has a scanner, which settles the records that don't match (scan.go). It does so
// even without workers, so that other groups' messages neither count as jobs nor hold back retention.
// See docs/adr/0102-queue-filters.md.

// sampleRecordsMax is about how many recent records a matchSample represents.
const sampleRecordsMax = 1 << 16

// selector decides which records are jobs for a group. It is immutable, so worker goroutines may use it.
type selector struct {
	group  string
	filter core.QueueFilter
}

// setFilter applies a filter to the records after the group's windows. The jobs in them stay jobs.
func (q *queueGroup) setFilter(text string) {
	filter, err := core.ParseQueueFilter(text)
	core.Assert(err == nil, "the metadata validates filters")
	q.selector, q.sample, q.gaps = nil, matchSample{}, nil
	if filter != nil {
		q.selector = &selector{group: q.name, filter: filter}
	}
}

// Selector returns a function that reports whether a group's current filter selects a record. Unlike the
// group's state, the function may be used on a worker goroutine.
func (p *Partition) Selector(group string) func(proto.Batch, *proto.Record) bool {
	if q := p.byName[group]; q != nil && q.selector != nil {
		return q.selector.selects
	}
	return func(proto.Batch, *proto.Record) bool { return true }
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
	if b.HasAttributes() {
		if only := proto.ReplayGroupOf(r.Headers); len(only) > 0 {
			return string(only) == s.group
		}
	}
	return matches(s.filter, r)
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
	return false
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
