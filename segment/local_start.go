package segment

import "github.com/pulsemq/pulsemq/core"

// LocalStart returns the first offset that this replica can read from its own disk. The offsets from
// StartOffset up to it are only in the bucket.
func (l *Log) LocalStart() core.Offset { return max(l.start, l.firstStored()) }

// firstStored returns the first offset in the log's segments or memory, which may be before the log
// start.
func (l *Log) firstStored() core.Offset {
	switch {
	case len(l.segments) > 0:
		return l.segments[0].header.BaseOffset
	case l.chunks.len() > 0:
		return l.chunks.at(0).base
	}
	return l.end
}
