package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Shard holds the groups that a shard coordinates through its partitions of core.GroupsTopic.
type Shard struct {
	*port.Shard
	// Route passes a request to its partition, or fails it if the partition cannot serve.
	Route func(*mail.Request)

	quotaChecks []*groupCount
	moved       map[core.PartitionID]movedGroups

	groupsDirty []*Coordinator // with records for this turn's frames
	payload     []byte         // payload of one frame; reused
	Counts      Counters

	limitQuietUntil int64 // monotonic; see limitLogInterval
}

// Counters counts a shard's group activity since startup.
type Counters struct {
	Rebalances     uint64 `metric:"pulsemq_group_rebalances_total Completed group rebalances."`
	RebalanceNanos int64  `metric:"pulsemq_group_rebalance_seconds_total Total time spent in group rebalances."`
}

// Idle reports whether nothing is waiting to be appended.
func (m *Shard) Idle() bool { return len(m.groupsDirty) == 0 }
