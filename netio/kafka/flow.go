package kafka

const (
	// Reading pauses when a connection exceeds exchangesWindow requests in flight, or
	// heldBytesWindow bytes in those requests, not counting batches.
	exchangesWindow = 1024
	heldBytesWindow = 256 << 10

	// Settings.Input limits those bytes per reactor. Each connection can always use heldBytesFree, so
	// that large requests do not block other clients' heartbeats.
	heldBytesFree = 4 << 10
	// heldCopies covers the spare capacity of the buffers that hold those bytes.
	heldCopies = 2

	// entryBytes estimates the memory for one topic or partition in a request.
	entryBytes = 64
)

// regulate provides the flow control that Kafka's protocol lacks. librdkafka sends everything it
// has, and without idempotence, a batch rejected for overload would be overtaken by the next.
//
// A connection is paused only while it has a complete request in flight, whose response resumes it.
func (s *session) regulate() {
	settings := &s.reactor.settings
	ahead := s.exchanges.Len() > exchangesWindow || s.unacked > settings.WindowBytes ||
		s.exchanges.Len() > 1 && s.held > heldBytesWindow ||
		s.unacked > 0 && s.reactor.unacked > settings.ReactorWindowBytes
	if s.conn.Paused() {
		s.in.begun = s.reactor.Awake()
	}
	s.conn.Pause(ahead)
}

// count adds to the batch bytes in flight to shards. bytes is negative for a response.
func (s *session) count(bytes int) {
	s.unacked += bytes
	s.reactor.unacked += bytes
}

// hold accounts for memory that a request uses until its response. If the budget is exhausted, hold
// closes the connection and returns false.
func (s *session) hold(bytes int) bool {
	r := s.reactor
	if s.held+bytes > heldBytesFree &&
		heldCopies*(r.held+bytes) > min(r.settings.Input.Max, r.heldLoan.Limit()) {
		s.end("the broker has too many pending requests", nil)
	}
	if s.ended {
		return false
	}
	s.unhold(-bytes)
	return true
}

// holdFor is hold for memory that is released with the exchange x.
func (s *session) holdFor(x *exchange, bytes int) {
	if s.hold(bytes) {
		x.held += bytes
	}
}

func (s *session) unhold(bytes int) {
	s.held -= bytes
	s.reactor.held -= bytes
	s.reactor.heldLoan.Use(heldCopies * s.reactor.held)
}
