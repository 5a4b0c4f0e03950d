package kafka

// exchangesWindow is from how many unanswered requests on a connection is not read.
const exchangesWindow = 1024

// regulate stands in for the windows that Kafka's protocol lacks. librdkafka sends all that it has,
// and without idempotence a batch that is refused for lack of room is overtaken by the next.
//
// Only a connection that is owed an answer is paused, so that answer lets it go on.
func (s *session) regulate() {
	settings := &s.reactor.settings
	ahead := s.exchanges.Len() > exchangesWindow || s.unacked > settings.WindowBytes ||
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
