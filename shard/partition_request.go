package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
)

// receive handles a request for a partition that can serve. After an error, the caller still owns
// the request.
func (p *partition) receive(r *mail.Request) *proto.Error {
	switch r.Kind {
	case mail.RequestProduce:
		return p.produce(r)
	case mail.RequestFetch:
		return p.fetches.fetch(r)
	case mail.RequestSubscribe:
		return p.subscribers.subscribe(r)
	case mail.RequestListOffset:
		return listOffset(&p.Partition, r, &p.machine.lookups)
	case mail.RequestDescribe, mail.RequestVerify:
		p.describe(r)
		return nil
	case mail.RequestReplicas:
		p.describeReplicas(r)
		return nil
	}
	switch {
	case p.scheduler != nil:
		return p.scheduler.Receive(r)
	case r.Kind == mail.RequestTrim:
		return p.trims.trim(r)
	}
	return p.receiveOfGroup(r)
}

// receiveOfGroup handles a group request. Coordinators are on the partitions of core.GroupsTopic,
// and cursors are on the partitions that the groups read.
func (p *partition) receiveOfGroup(r *mail.Request) *proto.Error {
	switch coordinator := r.Kind == mail.RequestGroup; {
	case coordinator && p.coordinator == nil:
		return proto.CodeInvalidRequest.Errorf("partition %d of topic %s does not coordinate groups",
			p.Number,
			p.Topic.Name)
	case !coordinator && p.coordinator != nil:
		return group.ErrGroupsTopic
	}
	switch r.Kind {
	case mail.RequestGroup:
		if group := p.coordinator.Receive(r); group != "" {
			return p.machine.countGroups(r, group)
		}
	case mail.RequestCursor:
		p.cursorsFor().Receive(r)
	case mail.RequestLease:
		p.queuesFor().Lease(r)
	case mail.RequestSettle:
		p.queuesFor().Settle(r)
	case mail.RequestQueue:
		p.queuesFor().Describe(r)
	default:
		core.Assert(false, "a reactor sends requests of known kinds")
	}
	return nil
}
