package coordinator

import (
	"container/list"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// After a leader change, an SDK stays connected to the former coordinator until it next commits. The
// new coordinator would not notice if that worker were killed. An open transaction of an SDK without a
// session is called an orphan. The coordinator asks all shards whether they still have an orphan's
// connection, and aborts the orphan if none has.
//
// Most transactions end before the first search, so it normally sends nothing.

const (
	orphanSearchInterval = int64(2 * time.Second)
	// orphanSearchesMax is how many searches in a row may fail. A client whose coordinator has crashed
	// has that long to reconnect and commit.
	orphanSearchesMax = 2
	// orphansPerSearchMax limits a request. Any other orphans wait for a later search.
	orphansPerSearchMax = 8192

	// formerProducersMax limits a formerSession, which drops its oldest producers. An SDK has at most
	// 512 IDs at a time.
	formerProducersMax = 512
)

// formerSession holds the producers that a connection used while this shard was their coordinator.
type formerSession struct {
	shard      *Shard
	connection *port.Connection
	partition  core.PartitionID
	producers  []core.ProducerID
	element    *list.Element // in Shard.former
}

// ID implements port.Subscription.
func (s *formerSession) ID() uint64 { return uint64(s.partition) }

// End is called when the connection has closed.
func (s *formerSession) End() {
	s.shard.former.Remove(s.element)
	s.connection.RemoveSubscription(s)
}

// keepConnection remembers the connection of an SDK's ID when the coordinator stops.
func (c *Coordinator) keepConnection(id *identity) {
	m := c.shard
	if id.session == nil || !id.forSDK() || m.Stopping {
		return
	}
	connection := id.session.connection
	s := port.FindSubscription(connection, uint64(c.partition.ID), func() *formerSession {
		s := &formerSession{shard: m, connection: connection, partition: c.partition.ID}
		s.element = m.former.PushBack(s)
		return s
	})
	if len(s.producers) == formerProducersMax {
		s.producers = slices.Delete(s.producers, 0, 1)
	}
	s.producers = append(s.producers, id.producer.ID)
}

// FindProducers handles mail.MessageFindProducers.
func (m *Shard) FindProducers(r *mail.Message) {
	wanted := map[core.ProducerID]bool{}
	for b := r.Body; len(b) >= 8; b = b[8:] {
		wanted[core.ProducerID(be.Uint64(b))] = true
	}
	var found []byte
	for e := m.former.Front(); e != nil; e = e.Next() {
		for _, p := range e.Value.(*formerSession).producers {
			if wanted[p] {
				found, wanted[p] = be.AppendUint64(found, uint64(p)), false
			}
		}
	}
	m.RespondToRPC(r.From, r.RequestID, mail.Message{Body: found})
}

// orphanSearch is a coordinator's search for the connections of its orphans.
type orphanSearch struct {
	coordinator *Coordinator
	timer       port.Timer   // armed while there may be orphans
	fanout      *port.Fanout // the latest search, or nil
}

func (id *identity) isOrphan() bool { return id.open != nil && id.session == nil && id.forSDK() }

func (c *Coordinator) watchIfOrphan(id *identity) {
	if s := &c.orphans; id.isOrphan() && !s.timer.Armed {
		s.coordinator = c
		c.shard.Wheel.Arm(&s.timer, s, c.shard.Now+orphanSearchInterval)
	}
}

// Expire aborts the orphans whose connections were not found, and asks about the others.
func (s *orphanSearch) Expire() {
	c, m := s.coordinator, s.coordinator.shard
	s.fanout.Cancel()
	mayAsk := m.HasView() && m.CanSendRPC()
	var body []byte
	for e := c.byUse[inUse].Front(); e != nil; {
		id := e.Value.(*identity)
		switch e = e.Next(); {
		case !id.isOrphan():
		case id.open.searches >= orphanSearchesMax:
			c.abort(id, abortedByDisconnect)
		case mayAsk && len(body) < 8*orphansPerSearchMax:
			id.open.searches++
			body = be.AppendUint64(body, uint64(id.producer.ID))
		}
		c.watchIfOrphan(id)
	}
	if body == nil {
		return
	}
	s.fanout = m.NewFanout(s.keepFound)
	for _, to := range m.allShards() {
		s.fanout.Send(&mail.Message{Kind: mail.MessageFindProducers, To: to, Body: body})
	}
}

// keepFound keeps the transactions whose connections a shard has found.
func (s *orphanSearch) keepFound(response *mail.Message) {
	for b := response.Body; len(b) >= 8; b = b[8:] {
		if id := s.coordinator.byProducer[core.ProducerID(be.Uint64(b))]; id != nil && id.open != nil {
			id.open.searches = 0
		}
	}
}

// allShards is like port.Shard.Addresses, but includes the nodes that lead nothing.
func (m *Shard) allShards() []mail.Address {
	view := m.Ports.View()
	shards := m.Addresses(view)
	for _, b := range view.Brokers() {
		for i := 0; i < b.Shards && b.Leaders == 0 && b.ID != m.Options.Rules.Node; i++ {
			shards = append(shards, mail.Address{Node: b.ID, Shard: core.ShardID(i)})
		}
	}
	return shards
}
