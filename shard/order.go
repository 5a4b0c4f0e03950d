package shard

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// applyOrder applies a metadata change on this shard. A change is sent only after every shard has
// applied the previous one, so an order from an older epoch is a duplicate.
func (m *Machine) applyOrder(r *mail.Message) {
	if r.Epoch < m.metadataEpoch {
		return
	}
	m.metadataEpoch = r.Epoch
	p := m.partitions[r.Partition]
	switch {
	case r.Kind == mail.MessageAssignPartition:
		m.replicas.assign(Place{Topic: r.Topic, Number: r.Number, Base: r.Base, Target: r.Target})
	case r.Kind == mail.MessageDeletePartition && m.replicas != nil:
		m.replicas.delete(r.Partition)
	case r.Kind == mail.MessageCreatePartition && p == nil:
		p = m.newPartition(r.Partition, r.Topic, r.Number)
		log := m.Store.CreateLog(p.identity(), logOptions(r.Topic.Config), p)
		p.begin(log, replica.New(m.Store, log))
	case r.Kind == mail.MessageConfigurePartition && p != nil:
		p.configure(r.Topic)
	case r.Kind == mail.MessageDeletePartition && p != nil:
		p.drop()
	}
}
