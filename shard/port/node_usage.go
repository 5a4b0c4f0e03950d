package port

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/shard/ledger"
)

// NodeUsage counts the state that has a limit in addition to the ledger's. Those limits apply to the whole node,
// because a limit for each shard would make a partition's room depend on its shard.
type NodeUsage struct {
	IDs  ledger.NodeIDUsage
	Jobs atomic.Int64 // the unfinished jobs in all windows, as of each shard's last count
}

// NodeMemoryBytes returns the sum of MemoryBytes over the node's shards.
func (o *Options) NodeMemoryBytes() int64 { return o.MemoryBytes * int64(o.Shards) }
