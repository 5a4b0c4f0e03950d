package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// checkTopicQuota rejects giving a topic the specified number of partitions if that exceeds the
// current request's quota. A change that adds nothing is always allowed.
func (s *Service) checkTopicQuota(name string, partitions uint32) *proto.Error {
	quota := s.quota
	if quota == nil || core.TopicReserved(name) {
		return nil
	}
	usage := s.topicUsage(&quota.TopicScope)
	before, exists := usage[name]
	total := int(partitions) - before
	for _, count := range usage {
		total += count
	}
	switch {
	case quota.Topics > 0 && !exists && len(usage) >= quota.Topics:
		return proto.CodeInvalidRequest.Errorf(
			"cannot create topic %s: %s already manages %d topics, and its quota is %d; delete a topic, or raise the quota with pulsectl quota set --topics",
			core.Quote(name), quota.Principal, len(usage), quota.Topics)
	case quota.Partitions > 0 && int(partitions) > before && total > quota.Partitions:
		return proto.CodeInvalidRequest.Errorf(
			"topic %s cannot have %d partitions: %s would manage %d partitions, and its quota is %d; use fewer partitions, or raise the quota with pulsectl quota set --partitions",
			core.Quote(name), partitions, quota.Principal, total, quota.Partitions)
	}
	return nil
}

// topicUsage returns the number of partitions of each topic in a scope. It includes the changes
// that this node has accepted but not applied yet.
func (s *Service) topicUsage(scope *mail.Scope) map[string]int {
	view, usage := s.state.View(), map[string]int{}
	count := func(name string, partitions int) {
		if !core.TopicReserved(name) && scope.Contains(name) {
			usage[name] = max(usage[name], partitions)
		}
	}
	view.TopicsAfter("", func(t *core.Topic) bool {
		count(t.Name, len(t.Partitions))
		return true
	})
	for c := range s.decider.pending() {
		switch command := c.command.(type) {
		case *cluster.TopicCreate:
			count(command.Name, int(command.Partitions))
		case *cluster.TopicAlter:
			if t := view.TopicByID(command.Topic); t != nil {
				count(t.Name, int(command.Partitions))
			}
		}
	}
	return usage
}
