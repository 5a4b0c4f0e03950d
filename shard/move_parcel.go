package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/balance"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// parcel is a replica on its way to another shard of its node. It refers to nothing of the old shard.
type parcel struct {
	topic         *core.Topic
	number        core.PartitionNumber
	metadataEpoch uint64

	log               *segment.DetachedLog
	committed, served packedParts
	footprint         footprint
	replication       *replica.Detached // nil on a single broker
	queues            *queue.Moved      // nil unless it served queue groups
	serving           bool
	handover          port.HandoverPosition
	stats             port.PartitionStats
	load              replicaLoad
	role              replicaRole

	arrival arrivalStage // only the new shard uses it
}

// replicaRole has the fields of a localReplica that outlast a move.
type replicaRole struct {
	assignment                          replica.LeaderAssignment
	resigned, epochEstablished          bool
	receivedTransaction                 bool
	drainedEpoch, proposedEpoch         core.Term
	epochMin                            core.Term
	corruptTransferAt, takeoverDeadline int64
	missingOffer                        handoverBackoff
	traffic                             traffic
}

func (p *parcel) id() core.PartitionID { return p.topic.Partitions[p.number].ID }

// pack takes a drained replica whose log has settled off its shard.
func (r *localReplica) pack() *parcel {
	s, m, applied := r.replicas, r.machine(), r.applied
	r.collectWork(balance.PeriodAt(m.loadTime()))
	p := &parcel{topic: applied.Topic, number: applied.Number, metadataEpoch: m.metadataEpoch,
		footprint: r.footprint(), serving: r.serving != nil, load: r.load,
		role: replicaRole{r.assignment, r.resigned, r.epochEstablished, r.receivedTransaction, r.drainedEpoch,
			r.proposedEpoch, r.epochMin, r.corruptTransferAt, r.takeoverUntil, r.missingOffer, r.traffic}}
	if serving := r.serving; serving != nil {
		if queues := existing[*queue.Partition](&serving.partitionState); queues != nil {
			p.queues = queues.Detach()
		}
		p.handover = serving.Handover
		r.stopServing(mail.ErrMoved)
		p.served = serving.packParts(true)
	}
	if reads := r.followerReads; reads != nil {
		r.followerReads = nil
		reads.retire(mail.ErrMoved)
	}
	p.committed = applied.packParts(false)
	if log := r.log; log != nil {
		p.replication = log.Detach()
		s.bySlot[log.Slot], r.log = nil, nil
	}
	p.stats, p.log = applied.Stats, m.Store.Detach(applied.Log)
	r.removed = true
	s.forget(applied.ID)
	return p
}

// packedParts has a function for each part that loads its state into a new instance, by index in registry.types.
type packedParts map[int]func(into port.Part)

// packParts takes the state out of the parts of a stopped partition. A part that is not a port.Portable has little
// state. Its committed instance is encoded, and its serving instance is left out.
func (s *partitionState) packParts(serving bool) packedParts {
	packed := packedParts{}
	for _, p := range s.parts {
		if portable, ok := p.Part.(port.Portable); ok {
			packed[p.order] = portable.Pack(serving)
		} else if serving {
			continue
		} else if state := p.AppendState(nil); len(state) > 0 {
			packed[p.order] = func(into port.Part) {
				core.Assert(into.Restore(state) == nil, "a state that was just encoded must be readable")
			}
		}
	}
	return packed
}

// unpackParts loads the committed state of a new replica.
func (r *localReplica) unpackParts(packed packedParts) {
	for order := range r.applied.types() {
		if unpack := packed[order]; unpack != nil {
			unpack(r.applied.part(order))
		}
	}
}

// unpack adds a replica that this shard's journal has claimed, and that the old shard's journal has released.
func (s *replicas) unpack(p *parcel) {
	m := s.machine
	m.metadataEpoch = max(m.metadataEpoch, p.metadataEpoch)
	r, role := s.add(Placement{Topic: p.topic, Number: p.number}), &p.role
	r.assignment, r.resigned, r.epochEstablished = role.assignment, role.resigned, role.epochEstablished
	r.receivedTransaction, r.drainedEpoch, r.proposedEpoch = role.receivedTransaction, role.drainedEpoch, role.proposedEpoch
	r.epochMin, r.corruptTransferAt, r.takeoverUntil = role.epochMin, role.corruptTransferAt, role.takeoverDeadline
	r.missingOffer, r.traffic, r.load = role.missingOffer, role.traffic, p.load
	r.unpackParts(p.committed)

	owner := r.newLogOwner()
	r.applied.Log, r.applied.Stats = m.Store.Attach(p.log, owner), p.stats
	if m.clustered() {
		r.log = owner.(*replica.Replicated)
		s.replicator.Attach(r.log, p.replication, m.Store, r.applied.Log)
		r.enterSlot()
		r.watch()
	} else {
		r.applied.Replica = replica.New(m.Store, r.applied.Log)
	}
	if p.serving {
		r.resumeServing(p.served, p.queues)
		r.serving.Handover = p.handover
	}
}

// resumeServing continues to serve in the same leader epoch.
func (r *localReplica) resumeServing(packed packedParts, moved *queue.Moved) {
	var queues *queue.Partition
	p := r.startServing(r.applied.Replica, packed, func(p *partition) {
		if moved != nil {
			queues = p.partBySection(sectionQueues).(*queue.Partition)
			queues.InheritMoved(moved)
		}
	})
	if queues != nil {
		queues.ResumeMoved(moved)
	}
	if r.log != nil {
		p.local, r.servedEpoch = r, p.LeaderEpoch()
	}
	p.Advanced(p.Log)
}
