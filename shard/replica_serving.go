package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file creates and drops the serving copy of a replica's state.

// startServing serves requests from a new copy of the committed state. The log must have no entries
// that the committed state lacks. If the new copy continues an earlier one's work, inherit is called
// before its parts start. After a move, packed has the parts that need no copying.
func (r *localReplica) startServing(writer replica.Replica, packed packedParts, inherit func(*partition)) *partition {
	m, from := r.machine(), r.applied
	p := newPartition(m, from.ID, from.Topic, from.Number)
	p.copyFrom(from, packed)
	p.Log, p.Replica, p.Stats, p.Unavailable = from.Log, writer, from.Stats, from.replayErr
	if m.clustered() {
		p.Confirmations.Start = func() uint32 {
			return r.replicas.replicator.ConfirmLeadership(r.log.Slot)
		}
	}
	if inherit != nil {
		inherit(p)
	}
	r.serving, m.partitions[p.ID], p.started = p, p, true
	for _, part := range p.parts {
		part.Start()
	}
	p.createWanted()
	return p
}

// stopServing drops the serving copy, and fails its requests with the given error.
func (r *localReplica) stopServing(why *proto.Error) {
	p := r.serving
	r.serving, r.applied.Stats = nil, p.Stats
	p.retire(why)
}

// rebuild replaces the serving copy after a single broker has lost a write. The log now ends at the
// committed state.
func (r *localReplica) rebuild(cause error) {
	old := r.serving
	// Acknowledge the requests that are already durable before failing the rest, because
	// STORAGE_FULL tells a client that nothing was stored.
	old.acker.releaseAcks()
	old.Commits.Advance(&old.Replica)
	old.AdvanceConfirmations()
	why := port.StorageError(cause)
	old.acker.failAcks(why)
	old.inspector.failParked(why)
	if why.Code != proto.CodeStorageError { // the protocol allows STORAGE_FULL only for produces
		why = proto.CodeStorageError.Errorf("a write to the partition failed: %v; try again", cause)
	}
	readers := old.readers
	old.readers = r.machine().reads.NewPartition(&old.Partition)
	r.stopServing(why)

	p := r.startServing(old.Replica, nil, func(p *partition) {
		for _, part := range old.parts {
			if _, ok := part.Part.(port.Inheritor); ok {
				p.part(part.order).(port.Inheritor).Inherit(part.Part)
			}
		}
	})
	// Consumers keep reading, unless they are beyond the log's new end.
	p.readers = readers
	readers.MoveTo(&p.Partition)
	p.Advanced(p.Log)
	if p.Shard.Stopping {
		p.stop(port.ErrShuttingDown)
	}
}
