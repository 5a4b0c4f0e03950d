package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A group with a filter has a scanner, which settles the records that don't match (scan.go). It does so
// even without workers, so that other groups' messages neither count as jobs nor hold back retention.
// See docs/adr/0102-queue-filters.md.

// sampleRecordsMax is about how many recent records a matchSample represents.
const sampleRecordsMax = 1 << 16

// setFilter applies a filter to every record that the group has neither settled nor delivered.
func (q *queueGroup) setFilter(text string) {
	filter, err := core.ParseQueueFilter(text)
	core.Assert(err == nil, "the metadata validates filters")
	q.filter, q.sample, q.gaps = filter, matchSample{}, nil
}

// Skips reports whether a group's current filter rejects a record.
func (p *Partition) Skips(group string, r *proto.Record) bool {
	q := p.byName[group]
	return q != nil && q.filter != nil && !matches(q.filter, r)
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
