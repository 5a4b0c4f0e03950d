package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// magicAt is the position of the format's version, which is the same in all formats.
	magicAt = 16
	// oldFormatInterval is the minimum time between a reactor's warnings about old formats.
	oldFormatInterval = int64(time.Minute)
)

var errOldFormat = &proto.Error{Code: proto.CodeCorruptBatch,
	Text: "message formats v0 and v1 are not supported: upgrade the producer, or configure it for Kafka 0.11 or later"}

// explainOldFormat replaces the error for a malformed batch if the batch is in a format from before
// Kafka 0.11. It also logs a warning, because responses to such old producers can't carry a text.
func (s *session) explainOldFormat(e *proto.Error) *proto.Error {
	in, r := &s.in, s.reactor
	old := in.header.version < 3 // a short message can be rejected before its version has arrived
	if in.headBytes > magicAt {
		old = in.head[magicAt] < 2
	}
	if !old || e.Code != proto.CodeCorruptBatch {
		return e
	}
	if r.Uptime() >= r.nextOldFormatWarning {
		r.nextOldFormatWarning = r.Uptime() + oldFormatInterval
		r.log.Warn("rejected messages in an old Kafka format (v0 or v1): upgrade the producer, or configure it for Kafka 0.11 or later",
			"topic", in.topic.name, "client", s.conn.Client.Name, "remote", s.conn.Remote())
	}
	return errOldFormat
}
