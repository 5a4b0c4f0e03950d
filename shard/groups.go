package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// This file routes the requests and messages of groups, offsets and queues that need the machine's
// help, such as a confirmation of the leader.

// coordinator returns the partition's group coordinator, or nil unless it is of kindGroups.
func (s *partitionState) coordinator() *group.Coordinator { return existing[*group.Coordinator](s) }

// committedOffsets returns the progress log of a data partition, and creates it on first use.
func (s *partitionState) committedOffsets() *progress.Log {
	return s.partBySection(sectionCommittedOffsets).(*progress.Log)
}

// coordinate passes a group command to the coordinator. A command that would create a group may
// have to pass a quota check first.
func coordinate(p *partition, r mail.Request) *proto.Error {
	c := p.coordinator()
	if c == nil {
		return p.unsupported(&r)
	}
	if name := c.Receive(&r); name != "" {
		return p.machine.groups.CheckQuota(&r, name)
	}
	return nil
}

// handleGroupMessage handles another shard's request about a group.
func (m *Machine) handleGroupMessage(r *mail.Message) {
	switch p := m.addressee(r, kindGroups); {
	case p == nil:
	case r.Kind == mail.MessageShareGroup:
		p.coordinator().ShareGroup(r)
	case r.Kind == mail.MessageFindSubscriber:
		p.coordinator().FindSubscriber(r)
	case r.Kind == mail.MessageListWorkers:
		p.coordinator().ListWorkers(r)
	case r.Kind == mail.MessageOffsetReset:
		r.Body = slices.Clone(r.Body) // the request waits
		p.respondConfirmed(r, func(p *partition, r *mail.Message) { p.coordinator().OffsetReset(r) })
	case r.Kind == mail.MessageCountGroups:
		m.groups.CountGroups(p.coordinator(), r)
	case r.Kind == mail.MessageTakeover:
		p.respondConfirmed(r, func(p *partition, r *mail.Message) { p.coordinator().Takeover(r) })
	case p.coordinator().ByName[r.Group] == nil:
		// Confirm leadership first, because the sender deletes an unknown group's offsets.
		p.respondConfirmed(r, func(p *partition, r *mail.Message) { p.coordinator().FindGroup(r) })
	default:
		p.coordinator().FindGroup(r)
	}
}

// handleOffsetMessage reads or writes a group's offset in a partition, on behalf of its
// coordinator.
func (m *Machine) handleOffsetMessage(r *mail.Message) {
	switch p := m.addressee(r, kindData); {
	case p == nil:
	case core.TopicReserved(p.Topic.Name):
		m.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeInvalidRequest})
	case r.Kind == mail.MessageSetOffset:
		p.committedOffsets().SetOffset(r)
	case r.Kind == mail.MessageStageOffset:
		p.committedOffsets().StageOffset(r)
	case r.Kind == mail.MessageListGroups:
		r.Body = slices.Clone(r.Body) // the request waits
		p.respondConfirmed(r, func(p *partition, r *mail.Message) {
			m.progress.ListGroups(existing[*progress.Log](&p.partitionState), r)
		})
	default:
		p.respondConfirmed(r, func(p *partition, r *mail.Message) { p.committedOffsets().GetOffset(r) })
	}
}

// listOffsets lists the partitions that have a group's offsets. One that could not be opened may have some too.
// Omitting it would tell the client that the group has never committed there.
func (m *Machine) listOffsets(r *mail.Message) {
	var unknown []core.PartitionID
	for _, id := range m.replicas.unopened {
		local := m.replicas.byID[id]
		if local == nil || local.applied.Unavailable == nil || m.clustered() && !local.isAssignedLeader() {
			continue
		}
		if name := local.applied.Topic.Name; !core.TopicReserved(name) && r.Topics().MayHave(name) {
			unknown = append(unknown, id)
		}
	}
	m.progress.ListOffsets(r, unknown)
}

// onceAllServe wraps the handler of a query that goes to all shards. The query is ignored, and so sent
// again, while the response could miss a partition.
func (m *Machine) onceAllServe(handle func(*mail.Message)) func(*mail.Message) {
	return func(r *mail.Message) {
		if !m.clustered() || m.replicas.servesAll(r) {
			handle(r)
		}
	}
}

// reportQueue passes a partition's report to the limiter of a queue group that this shard coordinates.
func (m *Machine) reportQueue(r *mail.Message) {
	if p := m.addressee(r, kindGroups); p != nil {
		m.queues.Report(&p.Partition, r)
	}
}

// isolate passes a partition's request for its turn to the coordinator of a queue group.
func (m *Machine) isolate(r *mail.Message) {
	if m.addressee(r, kindGroups) != nil {
		m.queues.Isolate(r)
	}
}

// permitsReserved tells a partition's queue group that its limiter has permits for it.
func (m *Machine) permitsReserved(r *mail.Message) {
	if p := m.partitions[r.Partition]; p != nil {
		if queues := existing[*queue.Partition](&p.partitionState); queues != nil {
			queues.PermitsReserved(r.Group)
		}
	}
}

func (m *Machine) unlease(r *mail.Request) {
	var queues *queue.Partition
	if p := m.partitions[r.Partition]; p != nil {
		queues = existing[*queue.Partition](&p.partitionState)
	}
	m.queues.Unlease(r, queues)
}
