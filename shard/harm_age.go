package shard

import (
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

// ageSearchesMax limits a shard's searches. Another request is ignored, and its sender repeats it.
const ageSearchesMax = 128

// ageSearch is a binary search for the first message that is not older than an age. Like retention, it goes by when
// the messages were stored, and not by their timestamps.
//
// Invariant: the messages below low are older, and the result is at most high.
type ageSearch struct {
	partition *partition
	age       time.Duration
	start     core.Offset // of the log when the search began
	low, high core.Offset
	found     func(core.Offset)
	failed    func(proto.Code)
}

// findOlderThan calls found with the offset below which the messages are older than an age, but with at most end.
func (p *partition) findOlderThan(age time.Duration, end core.Offset, found func(core.Offset), failed func(proto.Code)) {
	if p.machine.ageSearches == ageSearchesMax {
		return
	}
	p.machine.ageSearches++
	start := p.Replica.LogStartOffset()
	s := &ageSearch{partition: p, age: age, start: start, low: start, high: end, found: found, failed: failed}
	s.probe(start) // usually, not even the first message is older
}

// probe looks up the age of a message, unless the search has finished.
func (s *ageSearch) probe(offset core.Offset) {
	p := s.partition
	switch {
	case s.low >= s.high:
		p.machine.ageSearches--
		s.found(s.high)
	case p.Offloaded(offset):
		s.narrow(offset, offset+1, s.estimateOffloaded(offset))
	default:
		p.Read(&segment.Read{Offset: offset, Limit: p.HighWatermark(), BytesMax: 1, RecordsMax: 1, Owner: s,
			Internal: true, Uncommitted: true})
	}
}

// estimateOffloaded dates a message from the manifest, so that the search doesn't depend on the bucket. It assumes
// that an entry's messages were stored at a steady rate.
func (s *ageSearch) estimateOffloaded(offset core.Offset) (stored int64) {
	e := s.partition.Manifest.Entries.Find(offset)
	if e == nil {
		return 1 // counted as old
	}
	part := float64(max(offset-e.Base, 0)) / float64(e.Next-e.Base)
	return e.FirstAppendTime + int64(part*float64(e.LastAppendTime-e.FirstAppendTime))
}

// ReadDone implements segment.ReadOwner.
func (s *ageSearch) ReadDone(r *segment.Read) {
	offset, next, stored, err := r.Offset, r.Next, r.FirstAppendTime, r.Err
	r.Release()
	p := s.partition
	_, trimmed := errors.AsType[*segment.RangeError](err)
	switch {
	case p.Retired || trimmed || errors.Is(err, segment.ErrStoreBusy):
		p.machine.ageSearches--
		s.failed(proto.CodeNotLeader) // the sender tries again
	case err != nil:
		p.machine.ageSearches--
		s.failed(proto.CodePartitionUnavailable)
	default:
		s.narrow(offset, max(next, offset+1), stored)
	}
}

// narrow continues the search with the time at which the messages in [offset, next) were stored. The time is 0 if the
// read found none.
func (s *ageSearch) narrow(offset, next core.Offset, stored int64) {
	p := s.partition
	older := func(at int64) bool { return p.Shard.Age(at) > int64(s.age) }
	if offset == s.start && stored != 0 { // a promoted topic's copies count from when its source stored them
		s.low = max(s.low, p.Topic.Config.MirrorState.StoredBy(p.Number, stored, older))
	}
	if stored == 0 || older(stored) {
		s.low = max(s.low, next)
	} else {
		s.high = min(s.high, max(offset, s.low))
	}
	s.probe(s.low + (s.high-s.low)/2)
}
