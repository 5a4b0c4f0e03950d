package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// runKind says how one priority level treats a range of records.
type runKind uint8

const (
	runOwn     runKind = iota
	runOther           // records of another level or outside the filter, or offsets without a record
	runCorrupt         // unreadable because the log is corrupt
)

// run is a range of offsets with the same classification, from the end of the previous run to next.
type run struct {
	next int64
	key  uint64 // a hash; 0 without a key, or where keys do not matter
	kind runKind
	// unmatched records are jobs only because they are in the window already.
	unmatched bool
	// expiresAt is in Unix milliseconds. It is 0 for records without a key or their own TTL.
	expiresAt int64
}

// classifier separates one level's records from the others, and finds their keys.
type classifier struct {
	level uint8
	since []int64 // the first offset of each of the group's levels
	keyed bool
	runs  []run

	selector   *selector
	selectFrom int64       // unsettled records below this offset are jobs, whatever the filter is now
	sample     matchSample // of the records in runs, at any level
}

// mustDecode reports whether a batch's records must be decoded to find their priorities or keys, or
// for the filter.
// All records in a batch without attributes have the lowest priority.
func (s *classifier) mustDecode(b proto.Batch) bool {
	return b.HasAttributes() || (s.keyed || s.selector != nil) && s.level == 0
}

func (s *classifier) needsDecompression(r *segment.Read) (any bool) {
	for b := range expiry.Batches(r) {
		any = any || b.Codec() != proto.CodecNone && s.mustDecode(b)
	}
	return any
}

// classify appends the runs found in a read.
func (s *classifier) classify(r *segment.Read, records *proto.RecordIterator) {
	for b := range expiry.Batches(r) {
		if b.Count() == 0 { // a gap, such as an aborted transaction
			continue
		}
		s.add(run{next: b.BaseOffset(), kind: runOther})
		// A batch that can't be decoded is delivered as is, and the worker gets the error.
		if (!s.mustDecode(b) || s.classifyRecords(b, records) != nil) && s.level == 0 {
			s.add(run{next: b.NextOffset(), kind: runOwn})
		}
	}
	s.add(run{next: int64(r.Next), kind: runOther})
}

func (s *classifier) classifyRecords(b proto.Batch, records *proto.RecordIterator) error {
	if err := records.Reset(b, core.DecompressedBytesMax); err != nil {
		return err
	}
	prioritized := len(s.since) > 1 && b.HasAttributes()
	for records.Next() {
		r := records.Record()
		s.add(run{next: r.Offset, kind: runOther})
		one := run{next: r.Offset + 1, unmatched: s.selector != nil && !s.selects(b, r)}
		if one.unmatched && r.Offset >= s.selectFrom || prioritized && s.levelOf(r) != s.level {
			one.kind, one.unmatched = runOther, false
		} else if s.keyed && len(r.Key) > 0 {
			if one.key = window.KeyHash(r.Key); b.HasAttributes() {
				attributes, _ := proto.AttributesOf(r.Headers)
				one.expiresAt = attributes.ExpiresAt
			}
		}
		s.add(one)
	}
	return records.Err()
}

// selects applies the filter to a record.
func (s *classifier) selects(b proto.Batch, r *proto.Record) bool {
	if s.sample.offsets++; s.selector.selects(b, r) {
		s.sample.matched++
		return true
	}
	return false
}

// levelOf returns a record's level. It depends only on stored data, so exactly one level delivers a
// record, no matter when or on which node each level reads it.
func (s *classifier) levelOf(r *proto.Record) uint8 {
	attributes, _ := proto.AttributesOf(r.Headers) // they were validated when it was produced
	level := min(attributes.Priority, uint8(len(s.since)-1))
	for level > 0 && r.Offset < s.since[level] {
		level--
	}
	return level
}

func (s *classifier) add(r run) {
	if n := len(s.runs); n > 0 {
		if last := &s.runs[n-1]; r.next <= last.next ||
			r.kind == last.kind && r.key == last.key && r.expiresAt == last.expiresAt && r.unmatched == last.unmatched {
			last.next = max(last.next, r.next)
			return
		}
	}
	s.runs = append(s.runs, r)
}
