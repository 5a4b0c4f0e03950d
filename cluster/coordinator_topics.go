package cluster

import (
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// dependentReplicas returns the replication factor that core.CoordinatorTopics need to survive
// as many node failures as the most replicated topic. It returns 0 if the default is enough. It
// also returns 0 below feature level core.LevelSafeguards, because a controller running release 0.2
// would remove the extra replicas again.
func (m *Metadata) dependentReplicas() (replicas int) {
	if m.featureLevel < core.LevelSafeguards {
		return 0
	}
	replicas, _, _ = m.highFactors.floor(math.MaxInt)
	return replicas
}

// countFactor adds a topic to m.highFactors (sign 1) or subtracts it (sign -1).
func (m *Metadata) countFactor(topic *core.Topic, sign int) {
	odd := (topic.Replicas - 1) | 1 // an even factor survives no more failures than the odd one below it
	if odd > core.FactorAuto && !core.IsCoordinatorTopic(topic.Name) {
		m.highFactors = withCount(m.highFactors, odd, sign)
	}
}

// adjustCoordinatorTopics derives the replication factor of core.CoordinatorTopics again. The
// controller then adds or removes their replicas.
func (m *Metadata) adjustCoordinatorTopics() {
	for _, name := range core.CoordinatorTopics {
		if before, ok := m.byName.get(name); ok {
			topic := *before
			topic.DependentReplicas = m.dependentReplicas()
			m.topicPut(&topic, topic.Config.Queue.DeadLetterTopic)
		}
	}
}

// PlanGroups is like PlanCreate, for the topic that stores groups.
func (m *Metadata) PlanGroups(id core.TopicID, rules Rules) (*TopicCreate, *proto.Error) {
	return m.planCoordinatorTopic(core.GroupsTopic,
		cmp.Or(rules.GroupsPartitions, core.GroupsPartitions), id, rules)
}

// PlanTransactions is like PlanCreate, for the topic that stores transactional IDs.
func (m *Metadata) PlanTransactions(id core.TopicID, rules Rules) (*TopicCreate, *proto.Error) {
	if err := m.Allowed(&TopicCreate{Name: core.TransactionsTopic}); err != nil {
		return nil, err
	}
	return m.planCoordinatorTopic(core.TransactionsTopic, core.TransactionsPartitions, id, rules)
}

// planCoordinatorTopic plans one of core.CoordinatorTopics. Its log holds no messages, so old
// segments are deleted as soon as a state snapshot covers them.
func (m *Metadata) planCoordinatorTopic(name string, partitions uint32, id core.TopicID,
	rules Rules) (*TopicCreate, *proto.Error) {
	if err := cmp.Or(m.checkNameUnused(name), m.partitionsAllowed(name, partitions, 0, nil)); err != nil {
		return nil, err
	}
	placement, err := m.place(int(partitions),
		&core.Topic{Name: name, DependentReplicas: m.dependentReplicas()}, rules)
	if err != nil {
		return nil, err
	}
	return &TopicCreate{
		Topic: id, Name: name, Partitions: partitions,
		Replicas: m.factorDefault(rules), Leader: rules.Node,
		Overrides: []Setting{{"durability", "sync"}, {"retention.ms", "unlimited"},
			{"segment.bytes", "4MB"}},
		Placement: placement,
	}, nil
}
