package kafka

import "time"

const (
	// A reactor logs each missing topic once per missingPeriod, and at most missingTopicsMax of them.
	missingPeriod    = int64(10 * time.Minute)
	missingTopicsMax = 100
)

// missingTopics are the names that a reactor has logged in the current period.
type missingTopics struct {
	logged map[string]bool
	until  int64 // Reactor.Uptime
}

// logMissingTopic logs a missing topic that Kafka would have auto-created by default. Kafka clients
// wait for such a topic without raising an error, so an operator can find out only from the log or
// an alert.
func (s *session) logMissingTopic(name string) {
	r, m := s.reactor, &s.reactor.missing
	if s.canSee(name) && !r.Stale() { // a client without permission gets an error that it reports
		r.TopicMissing(name)
	}
	if r.Uptime() >= m.until {
		*m = missingTopics{logged: make(map[string]bool), until: r.Uptime() + missingPeriod}
	}
	if m.logged[name] || len(m.logged) >= missingTopicsMax {
		return
	}
	m.logged[name] = true
	r.log.Warn("a Kafka client is waiting for a topic that does not exist: create it, or set topics.auto-create=true",
		"topic", name, "client", s.conn.Client.Name, "remote", s.conn.Remote())
}
