package segment

import "github.com/pulsemq/pulsemq/segment/format"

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
			bytes += cap(g.index.Entries)*indexEntryBytes + g.index.Markers.Aborted.Len()*format.RangeMemoryBytes
		}
	}
	return bytes
}
