package pulsemq

import (
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// creditFraction is the part of its credit that a subscription gives back at one time, so that it
// is worth a frame.
const creditFraction = 4

// subscription is what one broker pushes to a consumer over one connection, and how the broker is
// told of changes. Everything is guarded by the consumer's lock.
//
// Invariant: at most one request is on its way; changes gather meanwhile and go together with the
// next.
type subscription struct {
	subscriber *subscriber
	request    pushRequest
	node       uint32
	conn       *conn.Conn
	id         uint64 // 0 until the broker has made it
	asking     bool
	ended      bool
	// closed when the broker has answered the request that closes it; nil until that is sent
	closeAnswered chan struct{}

	parts  map[proto.TopicPartition]readPartition
	add    []readPartition
	remove []proto.TopicPartition
}

// pushRequest is what SUBSCRIBE and LEASE do not have in common: their layouts, what credit counts,
// and what becomes of what is pushed. All but response and push are called with the consumer's lock
// held.
type pushRequest interface {
	// message is the next request: it adds and removes partitions and gives credit. It is nil when
	// there is nothing to say.
	message(add []readPartition, remove []proto.TopicPartition) proto.Message

	// closing ends the subscription at the broker.
	closing() proto.Message

	// response is what the broker answers to either.
	response(payload []byte) (id uint64, refused []proto.PartitionError, err error)

	// push takes what the broker sends.
	push(payload []byte)

	// added is called for each partition that a request was to add, with the refusal if there is
	// one, before the partition is told.
	added(p readPartition, refusal error)

	// idle is called when there is nothing to say.
	idle()

	// over is called when the subscription has ended, and its partitions look for another.
	over(err error)
}

// asked is a partition that a request adds. Once it has been taken off, the answer is not about it
// any more, also when it is there again.
type asked struct {
	part   readPartition
	serial uint32
}

// subscriptionAt is the subscription at a broker. When there is none over this connection, begin
// makes what is particular to it.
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
	// Partitions of a connection that ends find another.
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

// take takes partitions off.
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

// change sends what has changed, unless a change is on its way.
func (s *subscription) change() {
	if s.asking || s.ended {
		return
	}
	if s.id == 0 {
		s.remove = nil // the broker knows of nothing yet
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
		request.Push = s.request.push
	}
	request.Done = func(payload []byte, err error) bool {
		s.answered(payload, err, added)
		return false
	}
	s.asking = true
	if err := s.conn.Start(request); err != nil {
		s.asking = false
		s.fail(err, added)
	}
}

// answered takes the answer to a change.
func (s *subscription) answered(payload []byte, err error, added []asked) {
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
		if made { // else who ended it has closed it
			s.closeThere()
		}
		return
	}
	refusals := map[proto.TopicPartition]error{}
	for i := range list {
		refusals[proto.TopicPartition{TopicID: list[i].TopicID,
			Partition: list[i].Partition}] = list[i].Error.Err()
	}
	for _, a := range added {
		refusal := refusals[a.part.base().topicPartition()]
		s.request.added(a.part, refusal)
		if refusal != nil {
			s.refuse(a, refusal)
		}
	}
	s.change()
}

// fail is for a change that was refused as a whole, or could not be sent. What the broker pushes is
// not what is wanted then: the partitions begin anew with another subscription.
func (s *subscription) fail(err error, added []asked) {
	for _, a := range added {
		s.refuse(a, err)
	}
	s.closeAs(err)
}

// refuse takes a partition off that the broker does not push.
func (s *subscription) refuse(a asked, err error) {
	if b := a.part.base(); b.subscription == s && b.serial == a.serial {
		b.subscription = nil
		delete(s.parts, b.topicPartition())
		a.part.refused(err)
	}
}

// close ends the subscription here and at the broker.
func (s *subscription) close() { s.closeAs(ErrClosed) }

func (s *subscription) closeAs(err error) {
	if s.ended {
		return
	}
	if s.id != 0 { // else it is closed when the broker has made it
		s.closeThere()
	}
	s.end(err)
}

func (s *subscription) closeThere() {
	s.conn.Unsubscribe(s.id)
	// When the connection has ended, so has the subscription.
	answered := make(chan struct{})
	err := s.conn.Start(&conn.Request{Message: s.request.closing(),
		Done: func([]byte, error) bool {
			close(answered)
			return false
		}})
	if err == nil {
		s.closeAnswered = answered
	}
}

// end lets the partitions find another way.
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
