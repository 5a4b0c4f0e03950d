package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// CachedBytes returns the size of the batches in the frames that overlap the offsets [from, limit).
// It looks only at frame headers, and stops counting once it has reached enough bytes. The result
// ok is false if from is not in the tail cache.
func (l *Log) CachedBytes(from, limit core.Offset, enough int) (bytes int, ok bool) {
	i, ok := l.cached(from)
	if !ok {
		return 0, false
	}
	for ; i < l.chunks.len(); i++ {
		c := l.chunks.at(i)
		for at := c.find(from); at < c.used; {
			f := readFrameFields(c.slab.Bytes[at:])
			at += format.FrameHeaderBytes + f.bytes
			if f.base >= limit || bytes >= enough {
				return bytes, true
			}
			if f.kind == format.FrameData && f.base+core.Offset(f.span) > from {
				bytes += f.bytes
			}
		}
	}
	return bytes, true
}
