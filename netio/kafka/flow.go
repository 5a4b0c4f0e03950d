package kafka

const (
	// exchangesWindow is from how many unanswered requests on a connection is not read, and
	// heldBytesWindow from how many bytes in them, beside batches.
	exchangesWindow = 1024
	heldBytesWindow = 256 << 10

	// heldBytesMax bounds those bytes for a reactor. Each connection may have heldBytesFree beyond
	// it, so that clients with large requests stop nobody's heartbeats.
	heldBytesMax  = 32 << 20
	heldBytesFree = 4 << 10

	// entryBytes is about what a topic or a partition of a request takes in memory.
	entryBytes = 64
)

// regulate stands in for the windows that Kafka's protocol lacks. librdkafka sends all that it has,
// and without idempotence a batch that is refused for lack of room is overtaken by the next.
//
// Only a connection with a whole request under way is paused, whose end lets it go on.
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

// count notes bytes of batches that have gone to shards or, if negative, were answered.
func (s *session) count(bytes int) {
	s.unacked += bytes
	s.reactor.unacked += bytes
}

// hold counts memory that a request takes until it is answered. Without room for it the connection
// is closed, and hold returns false.
func (s *session) hold(bytes int) bool {
	if s.held+bytes > heldBytesFree && s.reactor.held+bytes > heldBytesMax {
		s.end("the broker has too many pending requests", nil)
	}
	if s.ended {
		return false
	}
	s.held += bytes
	s.reactor.held += bytes
	return true
}

// holdFor does so for what grows with an exchange.
func (s *session) holdFor(x *exchange, bytes int) {
	if s.hold(bytes) {
		x.held += bytes
	}
}

func (s *session) unhold(bytes int) {
	s.held -= bytes
	s.reactor.held -= bytes
}
