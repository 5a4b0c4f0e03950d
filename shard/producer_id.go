package shard

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// producerIDs allocates IDs from blocks that the metadata log has reserved for this node. IDs left
// in a block at shutdown are never used.
type producerIDs struct {
	next, end core.ProducerID
	reserving bool
	waiting   core.Queue[*port.RequestTimeout]
}

// initProducer responds with the next ID, first reserving a new block if necessary.
func (a *admin) initProducer(r *mail.Request) *proto.Error {
	ids := &a.ids
	if ids.next == ids.end {
		if ids.waiting.Len() >= producerRequestsMax {
			return errOverloadedAdmin
		}
		if err := a.reserve(); err != nil {
			return err
		}
		waiting := new(port.RequestTimeout)
		a.machine.Await(waiting, r)
		ids.waiting.Push(waiting)
		return nil
	}
	ids.answer(a.machine, r)
	return nil
}

// reserve requests another block, unless a request is already in flight.
func (a *admin) reserve() *proto.Error {
	if a.ids.reserving {
		return nil
	}
	command := &cluster.ProducerReserve{Node: a.machine.Options.Rules.Node,
		Count: core.ProducerIDBlock}
	if err := a.submit(&change{admin: a, command: command}); err != nil {
		return err
	}
	a.ids.reserving = true
	return nil
}

func (ids *producerIDs) answer(m *Machine, r *mail.Request) {
	m.Reply(r, &proto.InitProducerResponse{ProducerID: int64(ids.next)})
	ids.next++
}

// reservedHere reports whether a block belongs to this process, given the state after the command.
// A node also applies the reservations of its earlier startups and data directories, whose IDs may
// be in use.
func (a *admin) reservedHere(r *cluster.ProducerReserve, state *cluster.Metadata) bool {
	o := &a.machine.Options
	return r.Node == o.Rules.Node && (a.member == nil || a.member.registeredIn(state))
}

// reserveAhead keeps a cluster node stocked with IDs, so that new producers are served during an
// election or without a metadata quorum.
func (a *admin) reserveAhead() {
	if a.ready && a.ids.end-a.ids.next < core.ProducerIDBlock/2 {
		_ = a.reserve() // the next tick retries
	}
}

// reserved installs a durable block and responds to the waiting requests.
func (ids *producerIDs) reserved(m *Machine, c cluster.Change) {
	ids.next, ids.end = c.ProducerFirst, c.ProducerFirst+core.ProducerID(c.ProducerCount)
	ids.reserving = false
	for ids.waiting.Len() > 0 && ids.next < ids.end {
		if waiting := ids.waiting.Pop(); waiting.Stop() {
			ids.answer(m, &waiting.Request)
		}
	}
	if ids.waiting.Len() > 0 { // more requests were waiting than a block holds
		if err := m.admin.reserve(); err != nil {
			ids.refuse(m, err)
		}
	}
}

// refuse fails the requests that wait for a block.
func (ids *producerIDs) refuse(m *Machine, err *proto.Error) {
	ids.reserving = false
	for ids.waiting.Len() > 0 {
		if waiting := ids.waiting.Pop(); waiting.Stop() {
			m.Refuse(&waiting.Request, err)
		}
	}
}
