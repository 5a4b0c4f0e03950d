package shard

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/remote"
)

// This file connects a partition's uploads (package remote) to the shard.

func newRemote(s *partitionState) port.Part { return s.machine.remote.NewPart(&s.Partition, s) }

// remotePart returns the part that uploads the partition, or nil if it has never been tiered.
func (s *partitionState) remotePart() *remote.Part { return existing[*remote.Part](s) }

// startUploads gives a serving partition the part that uploads it, if it is tiered or can become
// tiered without a change of its own settings.
func (p *partition) startUploads() {
	if p.Topic.Config.Remote.Enabled || p.kind&(kindSchedule|kindGroups) != 0 {
		p.partBySection(sectionManifest)
	}
}

// PointState returns the committed state for a restore point. See remote.Host.
func (s *partitionState) PointState() []byte {
	committed := s.machine.replicas.byID[s.ID].applied
	if s.kind == kindGroups {
		return committed.AppendState(nil)
	}
	cleaned := committed.withoutTransactions(s.Replica.AppliedOffset())
	b := binary.BigEndian.AppendUint16(nil, stateVersion)
	for _, p := range committed.parts {
		switch partTypes[p.order].section {
		case sectionManifest:
			continue
		case sectionIntents, sectionProducers, sectionCursors, sectionQueues:
			p.Part = cleaned.part(p.order)
		}
		b = p.appendSection(b)
	}
	return b
}

// withoutTransactions returns a state whose producers, offsets and queues are as if every open
// transaction had been aborted and its producer forgotten. Of the transaction state, it keeps only the
// gap before the log's end. The result may be s itself.
func (s *partitionState) withoutTransactions(end core.Offset) *partitionState {
	if s.intents == nil {
		return s
	}
	cleaned := new(partitionState)
	cleaned.init(s.machine, s.ID, s.Topic, s.Number)
	for _, p := range s.parts {
		switch partTypes[p.order].section {
		case sectionProducers, sectionCursors, sectionQueues:
			cleaned.copyPart(p)
		}
	}
	if s.intents.Active() {
		cleaned.TransactionsActivated()
	}
	if holder := cleaned.IntentHolder(); holder != nil {
		for _, id := range s.intents.Held() {
			holder.EndIntent(id, false)
		}
	}
	cleaned.transactions().KeepFinalGap(s.intents, end)
	return cleaned
}

// OldestTransaction returns the ID of the transaction that holds back the stable offset, if known.
func (s *partitionState) OldestTransaction() string {
	if s.intents == nil {
		return ""
	}
	return s.intents.OldestTransaction()
}
