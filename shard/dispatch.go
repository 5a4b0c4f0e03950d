package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// How a request finds the partition that serves it.

// dispatch has a partition take a request; nil is one that is not served here. After an error the
// request is still the caller's.
func (m *Machine) dispatch(p *partition, r *mail.Request) *proto.Error {
	if p == nil {
		return m.absent(r.Partition)
	}
	epoch := r.LeaderEpoch
	if r.Kind == mail.RequestGroup { // whoever asks for a group knows nothing of epochs
		epoch = -1
	}
	if err := p.Servable(epoch); err != nil {
		return err
	}
	return p.receive(r)
}

// refuse answers a request for a partition with an error, and frees its batch.
func (m *Machine) refuse(r *mail.Request, err *proto.Error) {
	if r.Kind == mail.RequestProduce {
		r.Slab.Release()
	}
	m.Refuse(r, err)
}

// serve finds the partition of a request and checks the epoch that the client believes.
func (m *Machine) serve(id core.PartitionID, epoch core.LeaderEpoch) (*partition, *proto.Error) {
	p := m.partitions[id]
	if p == nil {
		return nil, m.absent(id)
	}
	if err := p.Servable(epoch); err != nil {
		return nil, err
	}
	return p, nil
}

// absent says why a partition is not here: another node has it or will have it, or it is gone.
func (m *Machine) absent(id core.PartitionID) *proto.Error {
	if m.replicas != nil {
		if r := m.replicas.byID[id]; r != nil {
			return r.notLeader()
		}
		if leader, known := m.Ports.Members.Load().Leader(id); leader != 0 || !known {
			return proto.CodeNotLeader.Errorf("partition %d is not available on this node: refresh the metadata",
				id)
		}
	}
	return port.UnknownPartition(id)
}
