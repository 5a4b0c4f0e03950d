package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// topicUsage is what counts toward a principal's quota. Its zero value allows everything.
type topicUsage struct {
	quota      *mail.Quota
	partitions map[string]int // of each topic in the quota's scope
	total      int            // of partitions
}

// check rejects giving a topic the specified number of partitions if that exceeds the quota. A change
// that adds nothing is always allowed.
func (u *topicUsage) check(name string, partitions uint32) *proto.Error {
	quota, usage := u.quota, u.partitions
	if quota == nil || core.TopicReserved(name) {
		return nil
	}
	before, exists := usage[name]
	total := u.total + int(partitions) - before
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

// count records that a topic has at least a number of partitions.
func (u *topicUsage) count(name string, partitions int) {
	if u.quota != nil && !core.TopicReserved(name) && u.quota.TopicScope.Contains(name) {
		added := max(0, partitions-u.partitions[name])
		u.partitions[name] += added
		u.total += added
	}
}

// remove records that a topic is deleted.
func (u *topicUsage) remove(name string) {
	u.total -= u.partitions[name]
	delete(u.partitions, name)
}

// usageOf returns the usage of a quota, which may be nil. It includes the changes that this node has
// accepted but not applied yet.
func (s *Service) usageOf(quota *mail.Quota) *topicUsage {
	if quota == nil {
		return new(topicUsage)
	}
	view, usage := s.state.View(), &topicUsage{quota: quota, partitions: map[string]int{}}
	view.TopicsAfter("", func(t *core.Topic) bool {
		usage.count(t.Name, len(t.Partitions))
		return true
	})
	for command := range s.pendingCommands {
		switch command := command.(type) {
		case *cluster.TopicCreate:
			usage.count(command.Name, int(command.Partitions))
		case *cluster.TopicAlter:
			if t := view.TopicByID(command.Topic); t != nil {
				usage.count(t.Name, int(command.Partitions))
			}
		}
	}
	return usage
}
