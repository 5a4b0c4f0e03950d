package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// changeLateAfter is how long a request may go without progress before its client may have given up. The usual admin
// clients wait at least twice as long, and a controller's election takes less.
const changeLateAfter = int64(5 * time.Second)

// changeGuard keeps an admin request that was held up in the cluster from overriding a later one (see cluster.Guard).
// Kafka's requests have no metadata epoch, so the session supplies the one that this node has seen.
//
// Kafka's clients expect concurrent changes to succeed, so a change that another one has overtaken is sent again with
// the newer epoch. Once a request is late, its epoch no longer rises, and an overtaken change fails.
type changeGuard struct {
	epoch      uint64
	progressAt int64 // Reactor.Now, when a change last got its result in time
}

var errOvertaken = &proto.Error{Code: proto.CodeTimedOut,
	Text: "the change was delayed, and another admin command took effect in the meantime; nothing was changed, so check the current state and try again"}

// epochField returns the field for a request's metadata epoch, or nil if it is not a guarded change.
func epochField(body any) *uint64 {
	switch m := body.(type) {
	case *mail.Limited:
		return epochField(m.Body)
	case *mail.Assigned:
		return epochField(m.Body)
	case *proto.AlterTopicRequest:
		return &m.MetadataEpoch
	case *proto.DeleteTopicRequest:
		return &m.MetadataEpoch
	case *proto.AlterClusterRequest:
		return &m.MetadataEpoch
	case *access.Alteration:
		return &m.MetadataEpoch
	}
	return nil
}

// changeIsLate reports whether the client may have given up on the oldest exchange.
func (s *session) changeIsLate() bool {
	arrival := (*s.exchanges.Front()).earliest
	return s.reactor.Now()-max(arrival, s.guard.progressAt) > changeLateAfter
}

// guardChange gives an admin request its metadata epoch.
func (s *session) guardChange(q *mail.Request) {
	field := epochField(q.Body)
	if field == nil {
		return
	}
	if !s.changeIsLate() {
		s.guard.epoch = max(s.guard.epoch, s.reactor.View().Epoch())
	}
	*field = s.guard.epoch
}

// resendIfOvertaken examines the response to an admin request, and reports whether it has sent the part again.
func (c *scatter) resendIfOvertaken(part int, a *mail.Response) bool {
	s := c.session
	late := s.changeIsLate()
	if a.Err == nil || a.Err.Code != proto.CodeStaleEpoch {
		if !late {
			s.guard.progressAt = s.reactor.Now()
		}
		return false
	}
	if !late {
		s.guard.epoch = max(s.guard.epoch, a.Err.Limit) // this node's view may still be older
		sent, e := c.send(part, c.InFlight()-1)
		if sent {
			return true
		}
		if e != nil {
			a.Err = e
			return false
		}
	}
	a.Err = errOvertaken
	return false
}
