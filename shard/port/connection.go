package port

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// connectionKey names a connection of a reactor.
type connectionKey struct {
	reactor uint8
	Conn    mail.ConnRef
}

// Connection is a shard's state for one client connection. It exists only while it is not empty.
type Connection struct {
	key           connectionKey
	fetches       *FetchLink // the newest pending fetch
	fetchCount    int
	subscriptions []Subscription // sorted by ID; their reactor or coordinator bounds their number

	reservedBytes int64 // memory of the responses that are being read or sent
	// oversizedBytes is the memory that the last read needed, if it exceeded its requested size or was dropped.
	oversizedBytes int64
	// Readers that are waiting for the connection's memory quota. The queue is empty while
	// reservedBytes is 0, so a waiting reader can count on a later release to wake it.
	waiting core.Queue[ConnectionReader]
}

var connections = NewPool[Connection]()

// Fetch is a request that waits for records.
type Fetch interface {
	// Cancel ends the fetch without a response, because its connection has closed.
	Cancel()
}

// FetchLink is a fetch's entry in its connection's list. Unlike a slice, the list keeps no memory after
// a burst of fetches.
type FetchLink struct {
	fetch        Fetch
	newer, older *FetchLink
}

// Subscription pushes records to a connection.
type Subscription interface {
	// ID returns the reactor's ID for the subscription.
	ID() uint64
	// End removes the subscription from the connection.
	End()
}

// Connection returns the state of a request's connection, creating it if necessary.
func (s *Shard) Connection(r *mail.Request) *Connection {
	key := connectionKey{r.Reactor, r.Conn}
	c := s.connections[key]
	if c == nil {
		c = connections.Get(s)
		c.key = key
		s.connections[key] = c
	}
	return c
}

// FindConnection returns the state of a request's connection, or nil if there is none.
func (s *Shard) FindConnection(r *mail.Request) *Connection {
	return s.connections[connectionKey{r.Reactor, r.Conn}]
}

// ConnectionCount returns the number of connections with state on this shard.
func (s *Shard) ConnectionCount() int { return len(s.connections) }

// ReleaseConnection drops a connection's state if it is empty.
func (s *Shard) ReleaseConnection(c *Connection) {
	if s.connections[c.key] != c || c.fetchCount > 0 || c.reservedBytes != 0 {
		return
	}
	if len(c.subscriptions) > 0 {
		c.waiting.Shrink()
		return
	}
	core.Assert(c.waiting.Len() == 0, "no request may wait for memory while all of it is free")
	delete(s.connections, c.key)
	*c = Connection{subscriptions: c.subscriptions[:0]}
	connections.Put(s, c)
}

// Disconnect cancels a connection's fetches and subscriptions. The reactor still returns the
// batches that it holds.
func (s *Shard) Disconnect(r *mail.Request) {
	c := s.FindConnection(r)
	if c == nil {
		return
	}
	for link := c.fetches; link != nil; {
		f := link.fetch
		link = link.older // Cancel may remove the fetch
		f.Cancel()
	}
	for len(c.subscriptions) > 0 {
		c.subscriptions[len(c.subscriptions)-1].End()
	}
	s.ReleaseConnection(c)
}

// Fetches returns the number of pending fetches.
func (c *Connection) Fetches() int { return c.fetchCount }

// AddFetch adds a pending fetch. The link must be a field of that fetch.
func (c *Connection) AddFetch(f Fetch, link *FetchLink) {
	*link = FetchLink{fetch: f, older: c.fetches}
	if c.fetches != nil {
		c.fetches.newer = link
	}
	c.fetches = link
	c.fetchCount++
}

// RemoveFetch removes a pending fetch.
func (c *Connection) RemoveFetch(link *FetchLink) {
	if link.newer != nil {
		link.newer.older = link.older
	} else {
		c.fetches = link.older
	}
	if link.older != nil {
		link.older.newer = link.newer
	}
	*link = FetchLink{}
	c.fetchCount--
}

// firstWithID returns the index of the first subscription with an ID, or the place for one. Only
// subscriptions of different kinds share an ID.
func (c *Connection) firstWithID(id uint64) int {
	i, _ := slices.BinarySearchFunc(c.subscriptions, id, func(s Subscription, id uint64) int {
		return cmp.Compare(s.ID(), id)
	})
	return i
}

// FindSubscription finds a subscription of type S by ID. If there is none and begin is not nil, it
// creates one.
func FindSubscription[S Subscription](c *Connection, id uint64, begin func() S) (s S) {
	i := c.firstWithID(id)
	for ; i < len(c.subscriptions) && c.subscriptions[i].ID() == id; i++ {
		if found, ok := c.subscriptions[i].(S); ok {
			return found
		}
	}
	if begin != nil {
		s = begin()
		c.subscriptions = slices.Insert(c.subscriptions, i, Subscription(s))
	}
	return s
}

// RemoveSubscription removes a subscription from the connection.
func (c *Connection) RemoveSubscription(s Subscription) {
	first := c.firstWithID(s.ID())
	if i := slices.Index(c.subscriptions[first:], s); i >= 0 {
		c.subscriptions = slices.Delete(c.subscriptions, first+i, first+i+1)
	}
	if len(c.subscriptions) < cap(c.subscriptions)/4 { // no budget counts the unused space
		c.subscriptions = append([]Subscription(nil), c.subscriptions...)
	}
}
