package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// connectionKey names a connection of a reactor.
type connectionKey struct {
	reactor uint8
	Conn    mail.ConnRef
}

// Connection is what a shard holds for one connection. It exists while there is
// something to hold.
type Connection struct {
	key           connectionKey
	fetches       []Fetch
	subscriptions []Subscription // in the order of their creation

	held int64 // bytes of answers that are out, or being read
	// waiting for the connection's share of the memory; empty while held is 0, so that there is
	// always something whose return lets them on
	waiting core.Queue[ConnectionReader]
}

var connections = NewPool[Connection]()

// Fetch is a request that waits for records.
type Fetch interface {
	// Cancel ends it without an answer: its connection is gone.
	Cancel()
	// Moved tells its place among the connection's fetches.
	Moved(place int)
}

// Subscription pushes records to a connection.
type Subscription interface {
	// ID is how its reactor names it.
	ID() uint64
	// End takes it off the connection.
	End()
}

// Connection finds what is held for the connection of a request, or begins to hold something.
func (s *Shard) Connection(r *mail.Request) *Connection {
	key := connectionKey{r.Reactor, r.Conn}
	c := s.connections[key]
	if c == nil {
		c = connections.Take(s)
		c.key = key
		s.connections[key] = c
	}
	return c
}

// Known is what is held for the connection of a request; nil when that is nothing.
func (s *Shard) Known(r *mail.Request) *Connection {
	return s.connections[connectionKey{r.Reactor, r.Conn}]
}

// Held counts the connections for which something is held.
func (s *Shard) Held() int { return len(s.connections) }

// Release forgets a connection for which nothing is held any more.
func (s *Shard) Release(c *Connection) {
	if s.connections[c.key] != c || len(c.fetches) > 0 || len(c.subscriptions) > 0 || c.held != 0 {
		return
	}
	core.Assert(c.waiting.Len() == 0, "no request may wait for memory while all of it is free")
	delete(s.connections, c.key)
	*c = Connection{fetches: c.fetches[:0], subscriptions: c.subscriptions[:0]}
	connections.Put(s, c)
}

// Disconnect forgets what a connection waits for. Batches that are out come back
// by themselves.
func (s *Shard) Disconnect(r *mail.Request) {
	c := s.Known(r)
	if c == nil {
		return
	}
	for i := len(c.fetches) - 1; i >= 0; i-- {
		c.fetches[i].Cancel()
	}
	for len(c.subscriptions) > 0 {
		c.subscriptions[len(c.subscriptions)-1].End()
	}
	s.Release(c)
}

// Fetches counts the fetches that are not answered.
func (c *Connection) Fetches() int { return len(c.fetches) }

// AddFetch takes one more.
func (c *Connection) AddFetch(f Fetch) {
	f.Moved(len(c.fetches))
	c.fetches = append(c.fetches, f)
}

// RemoveFetch takes off the one at a place.
func (c *Connection) RemoveFetch(place int) {
	last := len(c.fetches) - 1
	c.fetches[place] = c.fetches[last]
	c.fetches[place].Moved(place)
	c.fetches[last] = nil
	c.fetches = c.fetches[:last]
}

// subscriptionsMax bounds the subscriptions of one kind that a connection has on a shard.
const subscriptionsMax = 256

// FindSubscription finds one of a kind by its id, or makes it.
func FindSubscription[S Subscription](c *Connection, id uint64, begin func() S) (S, *proto.Error) {
	n := 0
	for _, other := range c.subscriptions {
		if s, ok := other.(S); ok {
			if s.ID() == id {
				return s, nil
			}
			n++
		}
	}
	var none S
	if begin == nil {
		return none, nil
	}
	if n >= subscriptionsMax { // so the connection is not a fresh one
		err := proto.CodeTooManySubscriptions.Errorf(
			"the connection has reached its limit of %d subscriptions of this kind on one shard",
			n)
		err.Limit = subscriptionsMax
		return none, err
	}
	s := begin()
	c.subscriptions = append(c.subscriptions, s)
	return s, nil
}

// RemoveSubscription takes one off.
func (c *Connection) RemoveSubscription(s Subscription) {
	for i, other := range c.subscriptions {
		if other == s {
			copy(c.subscriptions[i:], c.subscriptions[i+1:])
			c.subscriptions[len(c.subscriptions)-1] = nil
			c.subscriptions = c.subscriptions[:len(c.subscriptions)-1]
			return
		}
	}
}
