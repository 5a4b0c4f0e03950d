package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file routes requests to their partitions.

// dispatch passes a request to p, which is nil if the partition is not served here. After an error,
// the caller still owns the request.
func (m *Machine) dispatch(p *partition, r *mail.Request) *proto.Error {
	if p == nil {
		return m.missingPartitionError(r.Partition)
	}
	epoch := r.LeaderEpoch
	if r.Kind == mail.RequestGroup || r.Kind == mail.RequestTransaction { // these carry no leader epoch
		epoch = -1
	}
	if err := p.CheckServable(epoch); err != nil {
		return err
	}
	return p.receive(r)
}

// refuse fails a partition request and frees its batch.
func (m *Machine) refuse(r *mail.Request, err *proto.Error) {
	if r.Kind == mail.RequestProduce {
		r.Slab.Release()
	}
	m.Refuse(r, err)
}

// servingPartition looks up a partition and checks the client's leader epoch.
func (m *Machine) servingPartition(id core.PartitionID, epoch core.LeaderEpoch) (*partition, *proto.Error) {
	p := m.partitions[id]
	if p == nil {
		return nil, m.missingPartitionError(id)
	}
	if err := p.CheckServable(epoch); err != nil {
		return nil, err
	}
	return p, nil
}

// missingPartitionError returns the error for a partition that is not here: another node has it or
// will have it, or it was deleted.
func (m *Machine) missingPartitionError(id core.PartitionID) *proto.Error {
	switch r := m.replicas.byID[id]; {
	case r != nil && m.clustered():
		return r.notLeader()
	case r != nil: // its log could not be opened
		return r.applied.CheckServable(-1)
	case m.clustered():
		if leader, known := m.Ports.Members.Load().Leader(id); leader != 0 || !known {
			return proto.CodeNotLeader.Errorf("partition %d is not available on this node: refresh the metadata",
				id)
		}
	}
	return port.UnknownPartition(id)
}
