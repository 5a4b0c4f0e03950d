package shard

import (
	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file receives a partition from another shard of the same node. That shard's requests may be
// repeated, even long after the move.

type arrivalStage uint8

const (
	arrivalNone arrivalStage = iota
	arrivalClaiming
	arrivalClaimed
	arrivalStarted
)

// postponedBytesMax limits mover.postponed. The controller repeats the commands that it needs.
const postponedBytesMax = 4 << 10

// needs is the Parcel of a mail.MessageOfferPartition.
type needs struct{ tiering bool }

// offer handles mail.MessageOfferPartition.
func (v *mover) offer(msg *mail.Message) {
	var response mail.Message
	if m := v.machine; !m.Store.CanClaim() || msg.Parcel.(needs).tiering && !m.Ledger.AllowsTiering() {
		response.Code = proto.CodeOverloaded
	}
	v.machine.RespondToRPC(msg.From, msg.RequestID, response)
}

// claim handles mail.MessageClaimPartition.
func (v *mover) claim(msg *mail.Message) {
	m, p, from, requestID := v.machine, msg.Parcel.(*parcel), msg.From, msg.RequestID
	switch {
	case p.arrival >= arrivalClaimed:
		m.RespondToRPC(from, requestID, mail.Message{})
	case p.arrival == arrivalNone && !m.Stopping:
		p.arrival, m.InTransit = arrivalClaiming, p.id()
		m.Store.Claim(p.log, func() {
			p.arrival = arrivalClaimed
			m.RespondToRPC(from, requestID, mail.Message{})
		})
	}
}

// start handles mail.MessageStartPartition.
func (v *mover) start(msg *mail.Message) {
	m, p := v.machine, msg.Parcel.(*parcel)
	if m.Stopping {
		return // this journal has the partition at the next startup
	}
	if p.arrival == arrivalClaimed {
		p.arrival = arrivalStarted
		m.SkipRPCIDs(msg.RequestID) // the old shard has sent this after the partition's last RPC
		m.chargeMemory(&p.footprint, func() { m.replicas.unpack(p) })
		p.committed, p.served = nil, nil
		v.endTransit()
	}
	m.RespondToRPC(msg.From, msg.RequestID, mail.Message{})
}

// passOn takes a controller's command for a partition that is on another shard, or in transit. The controller
// knows only a partition's default shard.
func (v *mover) passOn(command controller.Report, to map[mail.Address][]byte) {
	if m := v.machine; command.Partition != m.InTransit {
		address := m.LocalAddress(command.Partition)
		to[address] = command.Append(to[address])
	} else if len(v.postponed) < postponedBytesMax {
		v.postponed = command.Append(v.postponed)
	}
}
