package netio

const (
	// buffersSpareMax and bufferSpareBytesMax limit the number and size of pooled buffers.
	buffersSpareMax     = 64
	bufferSpareBytesMax = 256 << 10
	// bufferBytesMin is the size of a new buffer.
	bufferBytesMin = 4 << 10
)

// buffers is a pool shared by a reactor's connections.
type buffers [][]byte

// lend returns an empty buffer.
func (l *buffers) lend() []byte {
	if n := len(*l); n > 0 {
		b := (*l)[n-1]
		(*l)[n-1] = nil
		*l = (*l)[:n-1]
		return b[:0]
	}
	return make([]byte, 0, bufferBytesMin)
}

// take returns a buffer to the pool. It ignores nil, and buffers that are too small or too large.
func (l *buffers) take(b []byte) {
	if cap(b) >= bufferBytesMin && cap(b) <= bufferSpareBytesMax && len(*l) < buffersSpareMax {
		*l = append(*l, b)
	}
}
