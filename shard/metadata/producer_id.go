package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// producerRequestsMax limits the INIT_PRODUCER requests that wait for a block of IDs.
const producerRequestsMax = 4096

// producerIDs allocates IDs from blocks that the metadata log has reserved for this node. IDs left
// in a block at shutdown are never used.
type producerIDs struct {
	next, end core.ProducerID
	reserving bool
	waiting   core.Queue[*port.RequestTimeout]
}

// initProducer responds with the next ID, first reserving a new block if necessary.
func (s *Service) initProducer(r *mail.Request) *proto.Error {
	ids := &s.ids
	if ids.next == ids.end {
		if s.Status().LeftBehind {
			return mail.ErrLeftBehind
		}
		if ids.waiting.Len() >= producerRequestsMax {
			return errOverloaded
		}
		if err := s.reserve(); err != nil {
			return err
		}
		waiting := new(port.RequestTimeout)
		s.shard.StartTimeout(waiting, r)
		ids.waiting.Push(waiting)
		return nil
	}
	ids.respond(s.shard, r)
	return nil
}

// reserve requests another block, unless a request is already in flight.
func (s *Service) reserve() *proto.Error {
	if s.ids.reserving {
		return nil
	}
	command := &cluster.ProducerReserve{Node: s.shard.Options.Rules.Node,
		Count: core.ProducerIDBlock}
	if err := s.submit(&change{service: s, command: command}); err != nil {
		return err
	}
	s.ids.reserving = true
	return nil
}

func (ids *producerIDs) respond(shard *port.Shard, r *mail.Request) {
	shard.Reply(r, &proto.InitProducerResponse{ProducerID: int64(ids.next)})
	ids.next++
}

// ownsReservation reports whether a block of producer IDs was reserved by this process. The state
// argument is the metadata after the reservation was applied. The check is needed because a node
// also applies reservations that it made before a restart or with an earlier data directory, and
// those IDs may already be in use.
func (s *Service) ownsReservation(r *cluster.ProducerReserve, state *cluster.Metadata) bool {
	return r.Node == s.shard.Options.Rules.Node && s.decider.registeredIn(state)
}

// reserveAhead keeps a cluster node stocked with IDs, so that new producers are served during an
// election or without a metadata quorum.
func (s *Service) reserveAhead() {
	if s.ready && s.ids.end-s.ids.next < core.ProducerIDBlock/2 {
		_ = s.reserve() // the next tick retries
	}
}

// addProducerIDs installs a durable block and responds to the waiting requests.
func (s *Service) addProducerIDs(c cluster.Change) {
	ids := &s.ids
	ids.next, ids.end = c.ProducerFirst, c.ProducerFirst+core.ProducerID(c.ProducerCount)
	ids.reserving = false
	for ids.waiting.Len() > 0 && ids.next < ids.end {
		if waiting := ids.waiting.Pop(); waiting.Stop() {
			ids.respond(s.shard, &waiting.Request)
		}
	}
	if ids.waiting.Len() > 0 { // more requests were waiting than a block holds
		if err := s.reserve(); err != nil {
			ids.failWaiting(s.shard, err)
		}
	}
}

// failWaiting fails the requests that wait for a block.
func (ids *producerIDs) failWaiting(shard *port.Shard, err *proto.Error) {
	ids.reserving = false
	for ids.waiting.Len() > 0 {
		if waiting := ids.waiting.Pop(); waiting.Stop() {
			shard.Reject(&waiting.Request, err)
		}
	}
}
