package netio

import (
	"slices"
	"time"
)

const (
	// pooledBuffersMax and pooledBufferBytesMax limit the number and size of pooled buffers.
	pooledBuffersMax     = 64
	pooledBufferBytesMax = 256 << 10
	// bufferBytesMin is the size of a new buffer.
	bufferBytesMin = 4 << 10

	// Buffers of more than lastingBufferBytesMax leave the pool once per bufferTrimInterval.
	lastingBufferBytesMax = 32 << 10
	bufferTrimInterval    = int64(time.Minute)
)

// bufferPool is a pool shared by a reactor's connections.
type bufferPool [][]byte

// get returns an empty buffer.
func (l *bufferPool) get() []byte {
	if n := len(*l); n > 0 {
		b := (*l)[n-1]
		(*l)[n-1] = nil
		*l = (*l)[:n-1]
		return b[:0]
	}
	return make([]byte, 0, bufferBytesMin)
}

// put returns a buffer to the pool. It ignores nil, and buffers that are too small or too large.
func (l *bufferPool) put(b []byte) {
	if cap(b) >= bufferBytesMin && cap(b) <= pooledBufferBytesMax && len(*l) < pooledBuffersMax {
		*l = append(*l, b)
	}
}

// trimBuffers periodically drops the pool's large buffers. Otherwise, each rare large response could enlarge
// another buffer permanently, until all of them had the maximum size.
func (r *Reactor) trimBuffers() {
	if r.now-r.buffersTrimmedAt >= bufferTrimInterval {
		r.buffersTrimmedAt = r.now
		r.buffers = slices.DeleteFunc(r.buffers, func(b []byte) bool { return cap(b) > lastingBufferBytesMax })
	}
}
