package segment

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/segment/format"
)

// These estimate a log's use of the heap.
const (
	writtenLogBytes = 800 // the queues and buffers of a log that has data
	segmentBytes    = 500
	indexEntryBytes = 40
)

// MemoryBytes estimates the heap that the log needs in addition to that of an empty one.
func (l *Log) MemoryBytes() (bytes int) {
	if l.end > 0 {
		bytes = writtenLogBytes
	}
	for _, g := range l.segments {
		if bytes += segmentBytes; g.index != nil {
			bytes += g.indexBytes() + g.index.Markers.Aborted.Len()*format.RangeMemoryBytes
		}
	}
	return bytes
}

const (
	// shrunkIndexEntriesMin keeps ShrinkIndexes from ending segments of less than 16 MiB.
	shrunkIndexEntriesMin = 256
	// shrunkIndexIdle is how long the index of an ended segment must be unused before ShrinkIndexes drops it.
	shrunkIndexIdle = int64(time.Second)
)

// ShrinkIndexes brings the entries of all indexes down to bytesMax, starting with the largest index. An
// active segment needs its index, so it is rolled, and a later call drops the index.
func (s *Store) ShrinkIndexes(bytesMax int) {
	var large []*segment
	excess := -bytesMax
	for _, l := range s.logs.byID {
		for _, g := range l.segments {
			if g.index == nil {
				continue
			}
			if excess += g.indexBytes(); l.state == logServing && (g != l.active() || len(g.index.Entries) >= shrunkIndexEntriesMin) {
				large = append(large, g)
			}
		}
	}
	slices.SortFunc(large, func(a, b *segment) int {
		return cmp.Or(cmp.Compare(b.indexBytes(), a.indexBytes()), cmp.Compare(a.path, b.path))
	})
	for _, g := range large {
		if excess <= 0 {
			return
		}
		switch l := g.log; {
		case l.replica != nil && l.replica.paused:
		case g == l.active():
			excess -= g.indexBytes()
			l.writing.rollWanted = true
		case g.indexJob == nil && g.readers == 0 && s.mono-cmp.Or(g.indexDoubted, g.indexUsed) > shrunkIndexIdle:
			excess -= g.indexBytes()
			s.indexes.drop(g)
		}
	}
}

func (g *segment) indexBytes() int { return cap(g.index.Entries) * indexEntryBytes }
