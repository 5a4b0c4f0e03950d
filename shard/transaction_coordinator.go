package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
)

func newTransactionCoordinator(s *partitionState) port.Part {
	s.machine.ids.inUse.Store(true) // so that sweepIDs reports its memory
	return s.machine.coordinators.NewCoordinator(&s.Partition)
}

// handleCoordinatorMessage passes another shard's request to a transaction coordinator, if it can
// serve.
func (m *Machine) handleCoordinatorMessage(r *mail.Message) {
	switch p, err := m.servingPartition(r.Partition, -1); {
	case err != nil:
		m.AnswerRPC(r.From, r.RequestID, mail.Message{Code: err.Code})
	case p.kind != kindTransactions:
		m.AnswerRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeInvalidRequest})
	default:
		existing[*coordinator.Coordinator](&p.partitionState).Message(r)
	}
}
