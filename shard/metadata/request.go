package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles client requests that change the metadata.

// Receive handles a metadata request. The service keeps no reference to r itself.
func (s *Service) Receive(r *mail.Request) {
	if s.shard.Stopping {
		s.shard.Reject(r, port.ErrShuttingDown)
		return
	}
	switch body := r.Body.(type) {
	case *proto.DescribeClusterRequest:
		s.describeCluster(r, body)
	case *proto.InitProducerRequest: // reserved IDs are available without a quorum
		s.handle(r)
	case *proto.AlterQueueRequest:
		s.admitQueueChange(r, body)
	case *mail.ConfirmLeaders:
		r.Wait = confirmationReadTime
		s.decider.admit(*r)
	case proto.RemoteAction: // a flush or a verification
		s.remote.requestCheck()
		s.shard.Reply(r, &proto.AlterRemoteResponse{})
	default:
		s.decider.admit(*r)
	}
}

// handle validates a request against the state, which includes all earlier changes.
func (s *Service) handle(r *mail.Request) {
	s.quota = nil
	if limited, ok := r.Body.(*mail.Limited); ok {
		r.Body, s.quota = limited.Body, limited.Quota
	}
	rules := s.shard.Options.Rules
	if assigned, ok := r.Body.(*mail.Assigned); ok {
		r.Body, rules.Assignment = assigned.Body, assigned.Replicas
	}
	var err *proto.Error
	switch body := r.Body.(type) {
	case *proto.CreateTopicRequest:
		err = s.create(r, body, rules)
	case *proto.DeleteTopicRequest:
		err = s.delete(r, body)
	case *proto.AlterTopicRequest:
		err = s.alter(r, body, rules, nil)
	case *proto.AlterQueueRequest:
		err = s.alterQueue(r, body, nil)
	case *proto.AlterClusterRequest:
		err = s.alterCluster(r, body)
	case *proto.AlterRemoteRequest:
		err = s.remote.alterRemote(r, body)
	case *access.Alteration:
		err = s.alterAccess(r, body)
	case *mail.Batch:
		err = s.startBatch(r, body)
	case *proto.InitProducerRequest:
		err = s.initProducer(r)
	case *proto.MetadataRequest:
		s.autoCreate(r, body)
	case *mail.MetadataEpoch:
		s.shard.Reply(r, &mail.MetadataEpoch{Epoch: s.state.Epoch()})
	case *mail.ConfirmLeaders:
		s.confirmLeaders(r, body)
	case *mail.CreateGroupsTopic:
		s.createCoordinatorTopic(r, core.GroupsTopic, s.state.PlanGroups)
	case *mail.CreateTransactionsTopic:
		s.createCoordinatorTopic(r, core.TransactionsTopic, s.state.PlanTransactions)
	default:
		err = proto.CodeUnknownCommand.Errorf("the metadata has no command of type %T", r.Body)
	}
	if err != nil {
		s.shard.Reject(r, err)
	}
}

func (s *Service) create(r *mail.Request, body *proto.CreateTopicRequest, rules cluster.Rules) *proto.Error {
	rules.Proposed = s.proposedPlacements()
	command, err := s.state.PlanCreate(body, s.shard.Ports.TopicIDs(), rules)
	if err == nil {
		err = s.checkGrowth(command, command.Name, command.Partitions)
	} else if err.Code == proto.CodeTopicExists {
		s.rejectExisting(r, body.Name, err)
		return nil
	}
	if err != nil {
		return err
	}
	topic := core.Topic{Replicas: int(command.Replicas)}
	response := &proto.CreateTopicResponse{Partitions: command.Partitions,
		Replicas: uint16(topic.Factor(s.state.RemainingNodes()))}
	if !body.ValidateOnly {
		response.TopicID = command.Topic
	}
	return s.submitOrValidate(newChange(s, r, command, response, body.TimeoutMs), body.ValidateOnly)
}

// proposedPlacements returns the placements of the new topics that this node has proposed but not applied yet.
func (s *Service) proposedPlacements() (placements []cluster.Placement) {
	for command := range s.pendingCommands {
		if c, ok := command.(*cluster.TopicCreate); ok && c.Placement != nil && s.state.View().TopicByName(c.Name) == nil {
			placements = append(placements, c.Placement)
		}
	}
	return placements
}

// pendingCommands yields the commands of the pending changes, and those in their batches.
func (s *Service) pendingCommands(yield func(cluster.Command) bool) {
	for c := range s.decider.pending() {
		for _, command := range cluster.Unbatched(c.command) {
			if !yield(command) {
				return
			}
		}
	}
}

// checkGrowth rejects a command that gives a topic more partitions than the quota or the memory allows.
func (s *Service) checkGrowth(command cluster.Command, topic string, partitions uint32) *proto.Error {
	if err := s.usageOf(s.quota).check(topic, partitions); err != nil {
		return err
	}
	return s.checkMemory(command)
}

// submitOrValidate submits a change, or responds to its dry run.
func (s *Service) submitOrValidate(c *change, validateOnly bool) *proto.Error {
	if !validateOnly {
		return s.submit(c)
	}
	err := s.state.Fits(c.command)
	if err == nil {
		s.shard.Reply(&c.request, c.response)
	}
	return err
}

func (s *Service) delete(r *mail.Request, body *proto.DeleteTopicRequest) *proto.Error {
	command, err := s.state.PlanDelete(body)
	if err != nil {
		return err
	}
	return s.submit(newChange(s, r, command, &proto.DeleteTopicResponse{TopicID: command.Topic},
		body.TimeoutMs))
}

// alter handles ALTER_TOPIC. It is called again after a count has found no harm, with the change that was counted.
func (s *Service) alter(r *mail.Request, body *proto.AlterTopicRequest, rules cluster.Rules, counted *riskyChange) *proto.Error {
	if body.CountOnly {
		return s.previewTopicChange(r, body)
	}
	command, topic, err := s.state.PlanAlter(body, rules)
	if err == nil {
		err = s.checkGrowth(command, topic.Name, command.Partitions)
	}
	if err != nil {
		return err
	}
	risky, err := s.riskyTopicChange(body)
	if err != nil {
		return err
	}
	if !body.AllowDataLoss && risky.needsCount(counted) {
		return s.refuseIfHarmful(r, risky, func(r *mail.Request) *proto.Error { return s.alter(r, body, rules, &risky) })
	}
	response := &proto.AlterTopicResponse{TopicID: topic.ID,
		Partitions: max(uint32(len(topic.Partitions)), command.Partitions)}
	return s.submitOrValidate(newChange(s, r, command, response, body.TimeoutMs), body.ValidateOnly)
}

// alterQueue is like alter, for ALTER_QUEUE.
func (s *Service) alterQueue(r *mail.Request, body *proto.AlterQueueRequest, counted *riskyChange) *proto.Error {
	if body.CountOnly {
		return s.previewGroupChange(r, body)
	}
	command, err := s.state.PlanQueue(body)
	if err != nil {
		return err
	}
	if risky := s.riskyGroupChange(body); !body.AllowDataLoss && risky.needsCount(counted) {
		return s.refuseIfHarmful(r, risky, func(r *mail.Request) *proto.Error { return s.alterQueue(r, body, &risky) })
	}
	return s.submitOrValidate(newChange(s, r, command, &proto.AlterQueueResponse{}, body.TimeoutMs), body.ValidateOnly)
}

// autoCreate creates the named topics that don't exist. It skips any that cannot be created, and
// the reactor then reports them as missing.
func (s *Service) autoCreate(r *mail.Request, body *proto.MetadataRequest) {
	group := &changeGroup{remaining: 1} // until all changes are submitted
	s.shard.StartTimeout(&group.RequestTimeout, r)
	for _, name := range body.Names {
		command, err := s.state.PlanAutoCreate(name, s.shard.Ports.TopicIDs(),
			s.shard.Options.Rules)
		if err != nil && err.Code == proto.CodeTopicExists {
			s.awaitTopic(group, name)
		}
		if err != nil || s.checkGrowth(command, command.Name, command.Partitions) != nil {
			continue
		}
		c := &change{service: s, command: command, group: group}
		if err := s.submit(c); err != nil {
			group.err = err
			break
		}
		group.remaining++
	}
	group.changeDone()
}

// createCoordinatorTopic creates one of core.CoordinatorTopics, which may already exist or be
// pending.
func (s *Service) createCoordinatorTopic(r *mail.Request, name string,
	plan func(core.TopicID, cluster.Rules) (*cluster.TopicCreate, *proto.Error)) {
	group := &changeGroup{remaining: 1} // until all changes are submitted
	s.shard.StartTimeout(&group.RequestTimeout, r)
	command, err := plan(s.shard.Ports.TopicIDs(), s.shard.Options.Rules)
	if err == nil {
		err = s.submit(&change{service: s, command: command, group: group})
	}
	switch {
	case err == nil:
		group.remaining++
	case err.Code == proto.CodeTopicExists:
		s.awaitTopic(group, name)
	default:
		group.err = err
	}
	group.changeDone()
}
