package conn

// window is the broker's limit on in-flight requests and bytes. CREDIT may shrink it below the
// amount in flight. Nothing is then admitted until enough responses have arrived.
type window struct {
	bytesMax    uint64
	requestsMax uint32
	bytes       uint64
	requests    uint32
}

// admit reserves space for one request and reports whether it fit. A lone request may exceed the
// window, because a broker with many connections grants windows smaller than the largest batch.
func (w *window) admit(payloadBytes int) bool {
	if w.requests >= w.requestsMax || w.requests > 0 && w.bytes+uint64(payloadBytes) > w.bytesMax {
		return false
	}
	w.requests++
	w.bytes += uint64(payloadBytes)
	return true
}

// release frees the space of a completed request.
func (w *window) release(payloadBytes int) {
	w.requests--
	w.bytes -= uint64(payloadBytes)
}
