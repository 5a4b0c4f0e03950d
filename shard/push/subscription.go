package push

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Subscription is a shard's part of one connection's subscription.
//
// Invariant: inFlight counts deliveries from their start until they are written to the socket.
type Subscription[S subscribed] struct {
	Shard      *port.Shard
	Client     *port.Connection
	Partitions []S   // excludes ended partitions
	Credit     int64 // lent by the reactor and not yet used by a delivery

	kind        Kind
	id          uint64
	conn        mail.ConnRef
	reactor     uint8
	inFlight    int
	inFlightMax int
	blocked     bool // waiting for memory held by its connection's other responses, or for the store
	ended       bool
}

// Kind is the behavior specific to one kind of subscription.
type Kind interface {
	port.Subscription
	// Resume schedules the subscription's partitions, if it can deliver.
	Resume()
}

// Init initializes the subscription for a request, with at most inFlightMax deliveries in flight.
func (s *Subscription[S]) Init(shard *port.Shard, client *port.Connection, r *mail.Request,
	kind Kind, inFlightMax int) {
	*s = Subscription[S]{Shard: shard, Client: client, kind: kind, id: r.ID, conn: r.Conn,
		reactor: r.Reactor, inFlightMax: inFlightMax}
}

// Lookup returns the subscription of type K that a request names, or nil.
func Lookup[K port.Subscription](shard *port.Shard, r *mail.Request) (known K) {
	if client := shard.FindConnection(r); client != nil {
		known = port.FindSubscription[K](client, r.ID, nil)
	}
	return known
}

// ID returns the reactor's ID for the subscription.
func (s *Subscription[S]) ID() uint64 { return s.id }

// Request returns a request that names the subscription.
func (s *Subscription[S]) Request() mail.Request {
	return mail.Request{Reactor: s.reactor, Conn: s.conn, ID: s.id}
}

// CanDeliver reports whether a delivery may begin.
func (s *Subscription[S]) CanDeliver() bool {
	return !s.ended && !s.blocked && s.Credit > 0 && s.inFlight < s.inFlightMax
}

// Delivering reports whether a delivery is in flight.
func (s *Subscription[S]) Delivering() bool { return s.inFlight > 0 }

// Ended reports whether the subscription has ended. It may not have left all its partitions yet.
func (s *Subscription[S]) Ended() bool { return s.ended }

// Find returns the subscription's entry for a partition. The others argument lists the
// entries of all the partition's subscribers. Find searches that list or the subscription's own,
// whichever is shorter.
func (s *Subscription[S]) Find(id core.PartitionID, others []S) (found S) {
	if len(s.Partitions) < len(others) {
		others = s.Partitions
	}
	for _, h := range others {
		index := h.base().indexes[ofSubscription]
		if h.PartitionID() == id && index < len(s.Partitions) && s.Partitions[index] == h {
			return h
		}
	}
	return found
}

// These estimate the heap of a subscription on a shard, and of each partition there and on the reactor.
const (
	subscriptionMemoryBytes = 400
	partitionMemoryBytes    = 300
)

// Reserve returns an error if there is no memory to add a partition to a subscription.
func Reserve(shard *port.Shard) *proto.Error {
	return shard.Ledger.ReserveSubscription(partitionMemoryBytes)
}

// nextMemory returns the memory that another partition adds.
func (s *Subscription[S]) nextMemory() int {
	if len(s.Partitions) == 0 {
		return subscriptionMemoryBytes + partitionMemoryBytes
	}
	return partitionMemoryBytes
}

// Add adds a partition to the subscription and to its source's list.
func (s *Subscription[S]) Add(h S, source *[]S) {
	s.Shard.Ledger.AddSubscribed(s.nextMemory())
	s.Shard.TrackMemory()
	add(&s.Partitions, h, ofSubscription)
	add(source, h, ofSource)
}

// Remove removes a partition from both lists. It returns false if the partition had already ended.
func (s *Subscription[S]) Remove(h S, source *[]S) bool {
	if h.base().Ended {
		return false
	}
	h.base().Ended = true
	remove(&s.Partitions, h, ofSubscription)
	remove(source, h, ofSource)
	s.Shard.Ledger.AddSubscribed(-s.nextMemory())
	s.Shard.TrackMemory()
	return true
}

// End stops the subscription's deliveries, and removes it from its connection. It then calls leave for the
// last entry of others, which may be nil, or of Partitions, until both are empty. That can take several turns.
func (s *Subscription[S]) End(leave func(S), others *[]S) {
	s.ended = true
	s.Client.RemoveSubscription(s.kind)
	s.Shard.RunInSlices(func() bool {
		list := s.Partitions
		if others != nil && len(*others) > 0 {
			list = *others
		}
		if len(list) > 0 {
			leave(list[len(list)-1])
		}
		return len(list) > 0
	})
}

// Fits reports whether the connection's memory quota has room for a delivery. If not, the
// subscription resumes when other responses have released some.
func (s *Subscription[S]) Fits(bytes int64) bool {
	if s.Shard.HasReadMemoryFor(s.Client, bytes) {
		return true
	}
	s.blocked = true
	s.Shard.WaitForConnection(s.Client, s)
	return false
}

// AwaitStore pauses the subscription, because the store was too busy for a delivery's read.
func (s *Subscription[S]) AwaitStore() {
	if !s.blocked {
		s.blocked = true
		s.Shard.WaitForStore(s)
	}
}

// ReadLater resumes the subscription after a wait for the connection's memory or for the store.
func (s *Subscription[S]) ReadLater() {
	s.blocked = false
	s.kind.Resume()
}

// NewResponse starts a response to the connection, which Send then sends.
func (s *Subscription[S]) NewResponse(kind mail.ResponseKind) *mail.Response {
	a := &s.Shard.Response
	a.Kind, a.Conn, a.ID, a.LeaderEpoch, a.Offset, a.Timestamp = kind, s.conn, s.id, -1, -1, -1
	return a
}

// ResponseOf starts a response that carries a partition's records.
func (s *Subscription[S]) ResponseOf(kind mail.ResponseKind, p *port.Partition, offset core.Offset,
	batches *mail.Batches) *mail.Response {
	a := s.NewResponse(kind)
	a.Partition, a.LeaderEpoch, a.Offset, a.Batches = p.ID, p.LeaderEpoch(), offset, batches
	a.LogStartOffset, a.HighWatermark, a.LogEndOffset = p.Replica.LogStartOffset(),
		p.StableOffset(), p.Replica.LogEndOffset()
	return a
}

// Reject sends the client the error that ends delivery from a partition.
func (s *Subscription[S]) Reject(kind mail.ResponseKind, id core.PartitionID, err *proto.Error) {
	a := s.NewResponse(kind)
	a.Partition, a.Err = id, err
	s.Send()
}

// Send sends the response.
func (s *Subscription[S]) Send() { s.Shard.Send(s.reactor) }
