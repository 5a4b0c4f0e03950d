package coordinator

import (
	"container/list"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// session holds the IDs that an SDK last used on one connection. When the connection closes, their
// transactions are aborted, so that a killed worker does not block consumers until its transaction
// times out.
//
// A Kafka client's session holds only the ID that it initialized last, which protects that ID from an
// early eviction. Its transactions outlive the connection.
//
// It is a port.Subscription, which is how a connection reports its end. A connection has at most one
// for each coordinator, and only while it has IDs there.
type session struct {
	coordinator *Coordinator
	connection  *port.Connection
	ids         list.List // of *identity
}

// ID distinguishes the session from those of the shard's other coordinators.
func (s *session) ID() uint64 { return uint64(s.coordinator.partition.ID) }

// joinSession assigns an ID to the session of a request's connection.
func (c *Coordinator) joinSession(id *identity, r *mail.Request) {
	connection := c.shard.Connection(r)
	if id.session != nil && id.session.connection == connection {
		return
	}
	c.leaveSession(id)
	s := port.FindSubscription(connection, uint64(c.partition.ID), func() *session {
		return &session{coordinator: c, connection: connection}
	})
	previous := s.ids.Back()
	id.session, id.inSession = s, s.ids.PushBack(id)
	if previous != nil && !previous.Value.(*identity).forSDK() {
		c.release(previous.Value.(*identity))
	}
	c.used(id)
}

func (c *Coordinator) leaveSession(id *identity) {
	s := id.session
	if s == nil {
		return
	}
	s.ids.Remove(id.inSession)
	if id.session, id.inSession = nil, nil; s.ids.Len() == 0 {
		s.connection.RemoveSubscription(s)
		c.shard.ReleaseConnection(s.connection)
	}
}

// End is called when the connection has closed.
func (s *session) End() {
	for s.ids.Len() > 0 {
		s.coordinator.release(s.ids.Front().Value.(*identity))
	}
}

// release is called when a connection no longer uses an ID.
func (c *Coordinator) release(id *identity) {
	if c.leaveSession(id); id.forSDK() {
		c.retireEpoch(id)
	} else {
		c.used(id)
	}
}

func (id *identity) forSDK() bool { return proto.IsSDKTransactionalID(id.name) }

// retireEpoch aborts the open transaction, and keeps a late write from opening another.
func (c *Coordinator) retireEpoch(id *identity) {
	if id.open != nil {
		c.abort(id, abortedByDisconnect)
		return
	}
	s := id.status
	c.bump(&s)
	if s.last.next == id.producer {
		// A client that asks for the last outcome again never got the retired epoch, so it can
		// continue with the new one.
		s.last.next = s.producer
	}
	c.store(id, s)
}
