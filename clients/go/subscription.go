package pulsemq

import (
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// creditFraction sets the share of its credit that a subscription returns at a time, large enough
// to justify a frame.
const creditFraction = 4

// subscription is a push stream from one broker to a consumer over one connection. It also sends
// changes to the broker. The consumer's lock guards all fields.
//
// Invariant: at most one request is in flight. Changes made in the meantime go in the next one.
type subscription struct {
	subscriber *subscriber
	request    pushRequest
	node       uint32
	conn       *conn.Conn
	id         uint64                 // 0 until the broker has created it
	buffer     func(bytes int) []byte // allocates pushes; may be nil
	asking     bool
	ended      bool
	// Closed when the broker responds to the close request; nil until that is sent.
	closeResponded chan struct{}

	parts  map[proto.TopicPartition]readPartition
	add    []readPartition
	remove []proto.TopicPartition
}

// pushRequest abstracts the differences between SUBSCRIBE and LEASE: their formats, the unit of
// credit, and the handling of pushes. All methods except response and push are called with the
// consumer's lock held.
type pushRequest interface {
	// message returns the next request, which adds and removes partitions and grants credit, or nil
	// if there is nothing to send.
	message(add []readPartition, remove []proto.TopicPartition) proto.Message

	// closing returns the request that closes the subscription.
	closing() proto.Message

	// response decodes the broker's response to either request.
	response(payload []byte) (id uint64, rejected []proto.PartitionError, err error)

	// push handles a frame pushed by the broker.
	push(payload []byte)

	// added is called for each partition that a request tried to add, with its error if any, before
	// the partition itself is notified.
	added(p readPartition, rejection error)

	// idle is called when there is nothing to send.
	idle()

	// over is called when the subscription has ended, and its partitions look for another.
	over(err error)
}

// asked is a partition that a request adds. Once the partition is removed, the response no longer
// applies to it, even if it is added again.
type asked struct {
	part   readPartition
	serial uint32
}

// subscriptionAt returns the subscription at a broker. If this connection has none, it creates one,
// and calls begin for its type-specific part.
func (r *subscriber) subscriptionAt(node uint32, live *conn.Conn,
	begin func(subscription) *subscription) *subscription {
	if s := r.subscriptions[node]; s != nil {
		if s.conn == live {
			return s
		}
		s.end(ErrDisconnected)
	}
	s := begin(subscription{subscriber: r, node: node, conn: live,
		parts: map[proto.TopicPartition]readPartition{}})
	r.subscriptions[node] = s
	// When the connection ends, its partitions look for another.
	r.goroutines.Go(func() {
		select {
		case <-live.Closed():
		case <-r.over.Done():
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		s.end(ErrDisconnected)
	})
	return s
}

// put adds a partition.
func (s *subscription) put(p readPartition) {
	b := p.base()
	b.subscription = s
	b.serial++
	s.parts[b.topicPartition()] = p
	s.add = append(s.add, p)
	s.change()
}

// take removes partitions.
func (s *subscription) take(parts ...readPartition) {
	for _, p := range parts {
		b := p.base()
		b.subscription = nil
		delete(s.parts, b.topicPartition())
		if i := slices.Index(s.add, p); i >= 0 {
			s.add = slices.Delete(s.add, i, i+1)
		}
		s.remove = append(s.remove, b.topicPartition())
	}
	s.change()
}

// change sends the pending changes, unless a request is in flight.
func (s *subscription) change() {
	if s.asking || s.ended {
		return
	}
	if s.id == 0 {
		s.remove = nil // the broker has nothing to remove yet
	}
	var m proto.Message
	if s.id != 0 || len(s.add) > 0 {
		m = s.request.message(s.add, s.remove)
	}
	if m == nil {
		s.request.idle()
		return
	}
	added := make([]asked, len(s.add))
	for i, p := range s.add {
		added[i] = asked{p, p.base().serial}
	}
	s.add, s.remove = nil, nil
	request := &conn.Request{Message: m, Keep: true}
	if s.id == 0 {
		request.Push, request.Buffer = s.request.push, s.buffer
	}
	request.Done = func(payload []byte, err error) bool {
		s.onResponse(payload, err, added)
		return false
	}
	s.asking = true
	if err := s.conn.Start(request); err != nil {
		s.asking = false
		s.fail(err, added)
	}
}

// onResponse handles the response to a change request.
func (s *subscription) onResponse(payload []byte, err error, added []asked) {
	var id uint64
	var list []proto.PartitionError
	if err == nil {
		id, list, err = s.request.response(payload)
	}
	s.subscriber.mu.Lock()
	defer s.subscriber.mu.Unlock()
	s.asking = false
	if err != nil {
		s.fail(err, added)
		return
	}
	made := s.id == 0
	s.id = id
	if s.ended {
		if made { // otherwise it was closed when it was ended
			s.closeThere()
		}
		return
	}
	rejections := map[proto.TopicPartition]error{}
	for i := range list {
		rejections[proto.TopicPartition{TopicID: list[i].TopicID,
			Partition: list[i].Partition}] = list[i].Error.Err()
	}
	for _, a := range added {
		rejection := rejections[a.part.base().topicPartition()]
		s.request.added(a.part, rejection)
		if rejection != nil {
			s.reject(a, rejection)
		}
	}
	s.change()
}

// fail handles a change that was rejected as a whole or could not be sent. The broker's state no
// longer matches the consumer's, so the partitions start over with a new subscription.
func (s *subscription) fail(err error, added []asked) {
	for _, a := range added {
		s.reject(a, err)
	}
	s.closeAs(err)
}

// reject removes a partition that the broker declined to push.
func (s *subscription) reject(a asked, err error) {
	if b := a.part.base(); b.subscription == s && b.serial == a.serial {
		b.subscription = nil
		delete(s.parts, b.topicPartition())
		a.part.onRejected(err)
	}
}

// close ends the subscription here and at the broker.
func (s *subscription) close() { s.closeAs(ErrClosed) }

func (s *subscription) closeAs(err error) {
	if s.ended {
		return
	}
	if s.id != 0 { // otherwise it is closed once the broker has created it
		s.closeThere()
	}
	s.end(err)
}

func (s *subscription) closeThere() {
	s.conn.Unsubscribe(s.id)
	// When the connection has ended, so has the subscription.
	responded := make(chan struct{})
	err := s.conn.Start(&conn.Request{Message: s.request.closing(),
		Done: func([]byte, error) bool {
			close(responded)
			return false
		}})
	if err == nil {
		s.closeResponded = responded
	}
}

// end ends the subscription locally, so that its partitions look for another.
func (s *subscription) end(err error) {
	if s.ended {
		return
	}
	s.ended = true
	r := s.subscriber
	if r.subscriptions[s.node] == s {
		delete(r.subscriptions, s.node)
	}
	for _, p := range s.parts {
		if b := p.base(); b.subscription == s {
			b.subscription = nil
			r.scheduler.look(p)
		}
	}
	clear(s.parts)
	s.add, s.remove = nil, nil
	s.request.over(err)
}
