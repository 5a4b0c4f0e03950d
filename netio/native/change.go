package native

import (
	"context"
	"encoding/hex"
	"log/slog"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// change is a pending request that creates, alters or deletes shared state. It is kept until the
// response so that its author can be logged. The attributes are client input, so they go in log
// fields and never in the message.
type change struct {
	message string
	attrs   []any
	routine bool      // a mirror makes it continually, so a success is logged only at the debug level
	parts   []*change // not nil for a batch, which is logged as its single requests
}

// topicText returns a topic's name for the log, or its ID if the name is unknown.
func (s *session) topicText(name string, id core.TopicID) string {
	if name != "" {
		return name
	}
	if t := s.reactor.View().TopicByID(id); t != nil {
		return t.Name
	}
	return hex.EncodeToString(id[:])
}

// topicAttrs returns the log attributes for a topic request: the number of partitions, if
// specified, and the settings in command-line form, such as retention.ms=1d. A key that is reset to
// its default has no value.
func topicAttrs(topic string, partitions uint32, set []proto.TopicConfig, unset []string) []any {
	attrs := []any{"topic", topic}
	if partitions > 0 {
		attrs = append(attrs, "partitions", partitions)
	}
	return appendSettings(attrs, set, unset)
}

func appendSettings(attrs []any, set []proto.TopicConfig, unset []string) []any {
	var settings []string
	for _, c := range set {
		settings = append(settings, c.Key+"="+c.Value)
	}
	if settings = append(settings, unset...); len(settings) > 0 {
		attrs = append(attrs, "settings", strings.Join(settings, " "))
	}
	return attrs
}

// trackChange keeps a change until its request is answered.
func (s *session) trackChange(id uint64, c *change) {
	if c == nil {
		return
	}
	if s.changes == nil {
		s.changes = make(map[uint64]*change)
	}
	s.changes[id] = c
}

// logChange logs the outcome of a request, if it was a change. A change that timed out may still
// take effect.
func (s *session) logChange(id uint64, err *proto.Error) {
	c := s.changes[id]
	if c == nil {
		return
	}
	if delete(s.changes, id); len(s.changes) == 0 {
		s.conn.EndAccessChange()
	}
	s.logOutcome(c, err)
}

func (s *session) logOutcome(c *change, err *proto.Error) {
	switch {
	case c.parts != nil:
		for _, part := range c.parts {
			s.logOutcome(part, err)
		}
	case err == nil:
		s.logDone(c)
	case err.Code == proto.CodeTimedOut:
		s.logNoResponse(c)
	default:
		s.audit(c, core.AuditFailed)
	}
}

func (s *session) logDone(c *change) {
	level := slog.LevelInfo
	if c.routine {
		level = slog.LevelDebug
	}
	s.log(level, c.message, c.attrs)
	s.audit(c, core.AuditOK)
}

func (s *session) logNoResponse(c *change) {
	s.audit(c, core.AuditUnknown)
	s.log(slog.LevelInfo, "a change may still take effect, although its client stopped waiting",
		append([]any{"change", c.message}, c.attrs...))
}

// log logs a message with the client's identity and address.
func (s *session) log(level slog.Level, message string, attrs []any) {
	if id := s.conn.Identity(); id.Via != "" {
		attrs = append(attrs, "user", id.Name)
	}
	s.reactor.log.Log(context.Background(), level, message,
		append(attrs, "client", s.conn.Client.Name, "remote", s.conn.Remote())...)
}

// missingTopicsMax is how many topics a warning names.
const missingTopicsMax = 5

// Clients can trigger that warning at will, so after a burst it is logged once per interval.
const (
	missingTopicsBurst    = 10
	missingTopicsInterval = int64(time.Second)
)

// warnIfTopicsMissing logs a warning if a group member subscribes to topics that do not exist. The
// usual cause is a typo, and the member would otherwise wait silently forever.
func (s *session) warnIfTopicsMissing(m *proto.JoinGroupRequest) {
	var missing []string
	for _, name := range m.Topics {
		if s.reactor.View().TopicByName(name) == nil && len(missing) < missingTopicsMax {
			missing = append(missing, name)
		}
	}
	if r := s.reactor; len(missing) > 0 && r.Uptime() >= r.quietUntil {
		r.quietUntil = max(r.quietUntil, r.Uptime()-missingTopicsBurst*missingTopicsInterval) + missingTopicsInterval
		s.log(slog.LevelWarn, "a group is waiting for topics that do not exist",
			[]any{"group", m.Group, "topics", missing})
	}
}
