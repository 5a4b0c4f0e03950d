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

// GetBuffer returns an empty buffer from the pool that the reactor's connections share.
func (r *Reactor) GetBuffer() []byte {
	if n := len(r.buffers); n > 0 {
		b := r.buffers[n-1]
		r.buffers[n-1] = nil
		r.buffers = r.buffers[:n-1]
		return b[:0]
	}
	return make([]byte, 0, bufferBytesMin)
}

// PutBuffer returns a buffer to the pool, even if it has grown. It ignores nil, and buffers that are too
// small or too large.
func (r *Reactor) PutBuffer(b []byte) {
	if cap(b) >= bufferBytesMin && cap(b) <= pooledBufferBytesMax && len(r.buffers) < pooledBuffersMax {
		r.buffers = append(r.buffers, b)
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
