package shard

import (
	"github.com/pulsemq/pulsemq/ring/mail"
)

// applyOrder applies a metadata change on this shard. A change is sent only after every shard has
// applied the previous one, so an order from an older epoch is a duplicate.
func (m *Machine) applyOrder(r *mail.Message) {
	if r.Epoch < m.metadataEpoch {
		return
	}
	m.metadataEpoch = r.Epoch
	at := Placement{Topic: r.Topic, Number: r.Number, Base: r.Base, Target: r.Target}
	switch local := m.replicas.byID[r.Partition]; {
	case r.Kind == mail.MessageAssignPartition:
		m.replicas.assign(at)
	case r.Kind == mail.MessageCreatePartition && local == nil:
		m.replicas.create(at)
	case r.Kind == mail.MessageConfigurePartition && local != nil:
		local.configure(r.Topic)
	case r.Kind == mail.MessageDeletePartition:
		m.replicas.delete(r.Partition)
	}
}
