package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// receive handles a request for a partition that can serve. After an error, the caller still owns
// the request.
func (p *partition) receive(r *mail.Request) *proto.Error {
	switch r.Kind {
	case mail.RequestProduce:
		return p.inspector.produce(r)
	case mail.RequestFetch:
		return p.fetches.fetch(r)
	case mail.RequestSubscribe:
		return p.subscribers.subscribe(r)
	case mail.RequestListOffset:
		return listOffset(&p.Partition, r, &p.machine.lookups, &p.machine.cold)
	case mail.RequestDescribe, mail.RequestVerify:
		p.describe(r)
		return nil
	case mail.RequestReplicas:
		p.describeReplicas(r)
		return nil
	case mail.RequestProducers:
		p.describeProducers(r)
		return nil
	case mail.RequestRemote:
		return p.describeRemote(r)
	case mail.RequestTrim:
		if p.kind == kindData {
			return p.trim(r)
		}
	case mail.RequestGroup:
		if p.kind == kindGroups {
			return p.coordinate(r)
		}
	}
	part := p.partFor(func(t *partType) bool { return slices.Contains(t.requests, r.Kind) })
	if part == nil {
		return p.unsupported(r)
	}
	part.(port.Receiver).Receive(*r)
	return nil
}

// coordinate passes a group command to the coordinator. A command that would create a group may
// have to pass a quota check first.
func (p *partition) coordinate(r *mail.Request) *proto.Error {
	if name := p.coordinator().Receive(r); name != "" {
		return p.machine.countGroups(r, name)
	}
	return nil
}

// coordinator returns the coordinator of a partition of kindGroups.
func (p *partition) coordinator() *group.Coordinator {
	return p.partBySection(sectionCoordinator).(*group.Coordinator)
}

// unsupported returns the error for a request that this kind of partition does not handle.
func (p *partition) unsupported(r *mail.Request) *proto.Error {
	switch {
	case p.kind&kindsCoordinator != 0:
		return errInternalTopic(p.Topic)
	case p.kind == kindSchedule:
		return schedule.ErrScheduleTopic
	case r.Kind == mail.RequestTransaction:
		return proto.CodeInvalidRequest.Errorf("partition %d of topic %s does not coordinate transactions",
			p.Number, p.Topic.Name)
	}
	core.Assert(r.Kind == mail.RequestGroup, "a reactor sends requests of known kinds")
	return proto.CodeInvalidRequest.Errorf("partition %d of topic %s does not coordinate groups",
		p.Number, p.Topic.Name)
}

// errInternalTopic returns the error for using a coordinator's topic like a user's.
func errInternalTopic(topic *core.Topic) *proto.Error {
	return proto.CodeInvalidRequest.Errorf("topic %s is internal and cannot be used for messages", topic.Name)
}
