package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// draft is a copy of the state with the commands of a batch applied to it.
type draft struct {
	service *Service
	state   *cluster.Metadata
	rules   cluster.Rules
	usage   *topicUsage
	batch   cluster.Batch
}

func (s *Service) newDraft(quota *mail.Quota) *draft {
	d := &draft{service: s, state: s.state.Clone(), rules: s.shard.Options.Rules, usage: s.usageOf(quota)}
	d.rules.Proposed, d.rules.Recent = s.proposedPlacements(), new(cluster.RecentLoad)
	return d
}

// add plans a single request and applies its command. After an error, the draft is unchanged.
func (d *draft) add(request any) *proto.Error {
	switch r := request.(type) {
	case *proto.CreateTopicRequest:
		command, err := d.state.PlanCreate(r, d.service.shard.Ports.TopicIDs(), d.rules)
		if err != nil {
			return err
		}
		return d.grow(command, command.Name, command.Partitions)
	case *proto.AlterTopicRequest:
		command, topic, err := d.state.PlanAlter(r, d.rules)
		if err != nil {
			return err
		}
		return d.grow(command, topic.Name, command.Partitions)
	case *proto.DeleteTopicRequest:
		err := d.apply(d.state.PlanDelete(r))
		if err == nil {
			d.usage.remove(r.Name)
		}
		return err
	case *proto.AlterQueueRequest:
		return d.apply(d.state.PlanQueue(r))
	case *proto.AlterClusterRequest:
		commands, _, err := d.state.PlanOperation(r, d.rules)
		if len(commands) == 0 {
			return err
		}
		return d.apply(commands[0], err)
	case *access.Alteration:
		command, _, err := d.state.PlanAccess(r)
		return d.apply(command, err)
	}
	core.Assert(false, "a batch must have only the requests that APPLY_CHANGES lists")
	return nil
}

// grow applies a command that gives a topic a number of partitions, if the quota allows that.
func (d *draft) grow(command cluster.Command, topic string, partitions uint32) *proto.Error {
	err := d.apply(command, d.usage.check(topic, partitions))
	if err == nil {
		d.usage.count(topic, int(partitions))
	}
	return err
}

// apply adds a command to the batch, unless planning it has failed.
func (d *draft) apply(command cluster.Command, failure *proto.Error) *proto.Error {
	if failure != nil {
		return failure
	}
	after, err := d.state.After(command)
	if err != nil {
		return err
	}
	d.state, d.batch.Commands = after, append(d.batch.Commands, command)
	return nil
}
