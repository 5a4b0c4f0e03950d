package native

import (
	"bytes"
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A listing that is served from this node's metadata lacks the changes that the node has missed. A node that was just
// cut off or paused doesn't know that, so each listing waits until the controller has confirmed the metadata.
//
// Producers and consumers must be able to start without a controller. So a lookup of named topics or of one group's
// settings doesn't wait, and a list of all topics waits only if the client asks for a complete one. The lists of groups,
// transactions and schedules don't wait either, because they come from partition leaders and fail without them.

// confirmationWait limits a listing's wait, so that the client has time left to try another node.
const confirmationWait = time.Second

// listing is a request that waits for a confirmation.
type listing struct {
	id      uint64
	request proto.Message
}

// confirmation is a connection's request to the controller. A connection has at most one in flight, because all
// connections share the metadata shard's room for them. The flow-control window bounds both lists.
type confirmation struct {
	listings []listing // arrived before the request was sent, which has the ID of the first
	later    []listing // need another confirmation

	confirmed bool
	epoch     uint64 // includes every change that was committed before the request
	deadline  int64  // Reactor.Uptime
}

// needsConfirmation reports whether a request is a listing that must wait for the controller.
func (s *session) needsConfirmation(m proto.Message) (needed bool) {
	switch m := m.(type) {
	case *proto.MetadataRequest:
		needed = m.Selection == proto.TopicSelectionAll && (m.Complete || s.conn.HasStalePolicy())
	case *proto.DescribeAccessRequest:
		needed = !m.CallerOnly
	case *proto.DescribeQueueConfigRequest:
		needed = m.Group == ""
	}
	if s.allowsStale && !s.conn.HasStalePolicy() {
		return false
	}
	return needed && len(s.reactor.View().Brokers()) > 1
}

// unknownTopic returns the error for a lookup of a name that this node doesn't know. A client that allows stale results
// gets a final error even without a controller, because a backup must learn which internal topics exist.
func (s *session) unknownTopic(name string) *proto.Error {
	e := netio.UnknownTopicName(name)
	if s.allowsStale {
		return e
	}
	return s.reactor.UnlessStale(e)
}

// awaitConfirmation holds a listing until the controller has confirmed this node's metadata.
func (s *session) awaitConfirmation(id uint64, m proto.Message) {
	if page, ok := m.(*proto.MetadataRequest); ok {
		page.Cursor = bytes.Clone(page.Cursor) // it aliases the frame, which is about to be reused
	}
	if c := s.confirmation; c != nil {
		c.later = append(c.later, listing{id, m})
		return
	}
	s.confirm([]listing{{id, m}})
}

// confirm asks the controller on behalf of some listings.
func (s *session) confirm(listings []listing) {
	s.confirmation = &confirmation{listings: listings, deadline: s.reactor.Uptime() + int64(confirmationWait)}
	if reason := s.reactor.StaleReason(); reason != "" {
		s.endConfirmation(s.unconfirmed(reason))
	} else if e := s.forwardAdmin(listings[0].id, &mail.MetadataEpoch{}, uint32(confirmationWait.Milliseconds()), nil); e != nil {
		s.endConfirmation(e)
	}
}

// onConfirmation handles the metadata shard's response. It returns false if the response is for some other request.
func (s *session) onConfirmation(a *mail.Response) bool {
	c := s.confirmation
	switch {
	case c == nil || c.listings[0].id != a.ID:
		return false
	case a.Err == nil:
		c.confirmed, c.epoch = true, a.Body.(*mail.MetadataEpoch).Epoch
		s.checkConfirmation()
	case a.Err.Code == proto.CodeOverloaded:
		s.endConfirmation(s.unconfirmed("too many requests are waiting for the controller"))
	default:
		s.endConfirmation(s.unconfirmed("no controller has confirmed it"))
	}
	return true
}

// checkConfirmation serves the listings once the confirmed metadata is in effect, also for the caller's own
// permissions. Until then, it is called on every tick.
func (s *session) checkConfirmation() {
	c := s.confirmation
	if c == nil || !c.confirmed {
		return
	}
	s.reactor.Refresh()
	if s.reactor.View().Epoch() >= c.epoch && s.conn.HasCurrentPolicy() {
		s.endConfirmation(nil)
	} else if s.reactor.Uptime() >= c.deadline {
		s.endConfirmation(s.unconfirmed("it is still applying changes"))
	}
}

// endConfirmation serves the listings, or rejects them if there is an error. It then starts the next confirmation.
func (s *session) endConfirmation(failure *proto.Error) {
	c := s.confirmation
	s.confirmation, s.listed = nil, 0
	for _, l := range c.listings {
		e := failure
		if e == nil && s.conn.TooMuchUnread() {
			e = netio.ErrOverloaded
		}
		if e == nil {
			e = s.dispatch(l.id, l.request)
		}
		if e != nil {
			s.reject(l.id, e)
		}
	}
	if len(c.later) > 0 {
		s.confirm(c.later)
	} else if failure != nil && s.reactor.OthersKnowBetter() {
		s.dismiss()
	}
}

// unconfirmed returns the error for a listing. Its code is the only one that sends any request to another node.
func (s *session) unconfirmed(reason string) *proto.Error {
	return proto.CodeShuttingDown.Errorf("the metadata of node %d may be out of date because %s; try another node (see pulsectl cluster health)",
		s.reactor.settings.NodeID, reason)
}
