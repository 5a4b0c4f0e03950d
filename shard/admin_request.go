package shard

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles client requests that change the metadata.

// receiveAdmin handles a metadata request.
func (m *Machine) receiveAdmin(r *mail.Request) {
	a := m.admin
	core.Assert(a != nil, "reactors send metadata commands to the shard that owns the metadata")
	if m.Stopping {
		m.Refuse(r, port.ErrShuttingDown)
		return
	}
	if body, ok := r.Body.(*proto.DescribeClusterRequest); ok {
		a.describeCluster(r, body)
		return
	}
	if _, producer := r.Body.(*proto.InitProducerRequest); a.member != nil && !producer {
		a.member.confirm(r)
		return
	}
	a.receive(r)
}

// receive validates a request against the state, which includes all earlier changes.
func (a *admin) receive(r *mail.Request) {
	m := a.machine
	a.quota = nil
	if limited, ok := r.Body.(*mail.Limited); ok {
		r.Body, a.quota = limited.Body, limited.Quota
	}
	var err *proto.Error
	switch body := r.Body.(type) {
	case *proto.CreateTopicRequest:
		err = a.create(r, body)
	case *proto.DeleteTopicRequest:
		err = a.delete(r, body)
	case *proto.AlterTopicRequest:
		err = a.alter(r, body)
	case *proto.AlterQueueRequest:
		err = a.alterQueue(r, body)
	case *proto.AlterClusterRequest:
		err = a.alterCluster(r, body)
	case *access.Alteration:
		err = a.alterAccess(r, body)
	case *proto.InitProducerRequest:
		err = a.initProducer(r)
	case *proto.MetadataRequest:
		a.autoCreate(r, body)
	case *mail.MetadataEpoch:
		m.Reply(r, &mail.MetadataEpoch{Epoch: a.metadata.Epoch()})
	case *mail.GroupsTopicWanted:
		a.createGroups(r)
	default:
		err = proto.CodeUnknownCommand.Errorf("the metadata has no command of type %T", r.Body)
	}
	if err != nil {
		m.Refuse(r, err)
	}
}

func (a *admin) create(r *mail.Request, body *proto.CreateTopicRequest) *proto.Error {
	command, err := a.metadata.PlanCreate(body, a.machine.Ports.TopicIDs(), a.machine.Options.Rules)
	if err == nil {
		err = a.checkTopicQuota(command.Name, command.Partitions)
	}
	if err != nil {
		return err
	}
	topic := core.Topic{Replicas: int(command.Replicas)}
	response := &proto.CreateTopicResponse{Partitions: command.Partitions,
		Replicas: uint16(topic.Factor(a.metadata.NodesStaying()))}
	if body.ValidateOnly {
		return a.validate(r, command, response)
	}
	response.TopicID = command.Topic
	return a.submit(newChange(a, r, command, response, body.TimeoutMs))
}

// validate responds to a dry run.
func (a *admin) validate(r *mail.Request, command cluster.Command, response any) *proto.Error {
	err := a.metadata.Fits(command)
	if err == nil {
		a.machine.Reply(r, response)
	}
	return err
}

func (a *admin) delete(r *mail.Request, body *proto.DeleteTopicRequest) *proto.Error {
	command, err := a.metadata.PlanDelete(body)
	if err != nil {
		return err
	}
	return a.submit(newChange(a, r, command, &proto.DeleteTopicResponse{TopicID: command.Topic},
		body.TimeoutMs))
}

func (a *admin) alter(r *mail.Request, body *proto.AlterTopicRequest) *proto.Error {
	command, topic, err := a.metadata.PlanAlter(body, a.machine.Options.Rules)
	if err == nil {
		err = a.checkTopicQuota(topic.Name, command.Partitions)
	}
	if err != nil {
		return err
	}
	response := &proto.AlterTopicResponse{TopicID: topic.ID,
		Partitions: max(uint32(len(topic.Partitions)), command.Partitions)}
	if body.ValidateOnly {
		return a.validate(r, command, response)
	}
	return a.submit(newChange(a, r, command, response, body.TimeoutMs))
}

func (a *admin) alterQueue(r *mail.Request, body *proto.AlterQueueRequest) *proto.Error {
	command, err := a.metadata.PlanQueue(body)
	if err != nil {
		return err
	}
	if body.ValidateOnly {
		a.machine.Reply(r, &proto.AlterQueueResponse{})
		return nil
	}
	return a.submit(newChange(a, r, command, &proto.AlterQueueResponse{}, body.TimeoutMs))
}

// autoCreate creates the named topics that don't exist. It skips any that cannot be created, and
// the reactor then reports them as missing.
func (a *admin) autoCreate(r *mail.Request, body *proto.MetadataRequest) {
	group := &changeGroup{}
	a.machine.Await(&group.RequestTimeout, r)
	for _, name := range body.Names {
		command, err := a.metadata.PlanNamed(name, a.machine.Ports.TopicIDs(),
			a.machine.Options.Rules)
		if err != nil || a.checkTopicQuota(command.Name, command.Partitions) != nil {
			continue
		}
		c := &change{admin: a, command: command, group: group}
		if err := a.submit(c); err != nil {
			group.err = err
			break
		}
		group.left++
	}
	if group.left == 0 {
		group.answer()
	}
}

// createGroups creates the groups topic, which may already exist or be pending.
func (a *admin) createGroups(r *mail.Request) {
	group := &changeGroup{}
	a.machine.Await(&group.RequestTimeout, r)
	command, err := a.metadata.PlanGroups(a.machine.Ports.TopicIDs(), a.machine.Options.Rules)
	if err == nil {
		group.left = 1
		if err = a.submit(&change{admin: a, command: command, group: group}); err != nil {
			group.left = 0
		}
	}
	if err != nil && err.Code != proto.CodeTopicExists {
		group.err = err
	}
	if group.left == 0 {
		group.answer()
	}
}
