package link

// window is the broker's limit on a connection's requests in flight.
//
// Invariant: bytes and requests count the requests in flight. They exceed their limits only after
// the broker has lowered them, or for a single request that is larger than the whole window.
type window struct {
	bytesMax    uint64
	requestsMax uint32
	bytes       uint64
	requests    uint32
}

// admits reports whether a request may be sent now. A request larger than the window is sent when
// nothing else is in flight.
func (w *window) admits(payloadBytes int) bool {
	if w.requests == 0 {
		return true
	}
	return w.requests < w.requestsMax && w.bytes+uint64(payloadBytes) <= w.bytesMax
}

func (w *window) take(payloadBytes int) {
	w.bytes += uint64(payloadBytes)
	w.requests++
}

func (w *window) release(payloadBytes int) {
	w.bytes -= uint64(payloadBytes)
	w.requests--
}
