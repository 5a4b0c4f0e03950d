package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// Parts are what lives on one partition in packages of its own. The tests of these packages look at
// it; the broker does not.
type Parts struct {
	*port.Partition
	Groups      *group.Shard // of the whole shard, like Queues
	Queues      *queue.Shard
	Coordinator *group.Coordinator  // nil but on core.GroupsTopic
	Cursors     *group.Cursors      // nil while no group reads the partition
	Queue       *queue.Partition    // nil while no queue group does
	Scheduler   *schedule.Scheduler // nil but on a schedule topic
}

// Parts are those of a partition; of one that is not here only what the whole shard has.
func (m *Machine) Parts(id core.PartitionID) Parts {
	parts := Parts{Groups: &m.groups, Queues: &m.queues}
	if p := m.partitions[id]; p != nil {
		parts.Partition, parts.Coordinator, parts.Cursors, parts.Queue = &p.Partition,
			p.coordinator,
			p.cursors, p.queues
		parts.Scheduler = p.scheduler
	}
	return parts
}
