package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// Parts exposes a partition's components from other packages. Only their tests use it.
type Parts struct {
	*port.Partition
	Groups      *group.Shard // shard-wide, like Queues
	Queues      *queue.Shard
	Coordinator *group.Coordinator  // nil except on core.GroupsTopic
	Cursors     *group.Cursors      // nil while no group reads the partition
	Queue       *queue.Partition    // nil while no queue group reads the partition
	Scheduler   *schedule.Scheduler // nil except on a schedule topic
}

// Parts returns a partition's components, or only the shard-wide ones if it is not here.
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
