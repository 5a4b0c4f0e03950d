package cluster

import "github.com/pulsemq/pulsemq/core"

// dependentReplicas returns the replication factor that core.GroupsTopic needs in order to survive
// as many node failures as the most replicated topic. It returns 0 if the default is enough. It
// also returns 0 below feature level core.LevelSafeguards, because a controller running release 0.2
// would remove the extra replicas again.
func (m *Metadata) dependentReplicas() (replicas int) {
	if m.featureLevel < core.LevelSafeguards {
		return 0
	}
	m.byName.all(func(name string, topic *core.Topic) bool {
		// An even factor survives no more failures than the odd one below it.
		if odd := (topic.Replicas - 1) | 1; odd > core.FactorAuto && name != core.GroupsTopic {
			replicas = max(replicas, odd)
		}
		return true
	})
	return replicas
}

// adjustGroupsTopic derives the replication factor of core.GroupsTopic again. The controller then
// adds or removes its replicas.
func (m *Metadata) adjustGroupsTopic() {
	if before, ok := m.byName.get(core.GroupsTopic); ok {
		topic := *before
		topic.DependentReplicas = m.dependentReplicas()
		m.topicPut(&topic, topic.Config.Queue.DeadLetterTopic)
	}
}
