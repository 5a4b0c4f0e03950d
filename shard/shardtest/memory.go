package shardtest

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

// LimitState gives a node's shards that many bytes for their state, which they take from a pool. The pool
// may be nil. Each startup begins with empty ledgers.
func LimitState(bytes int, pool *memory.Pool) func(*port.Options) {
	var memory *ledger.StateMemory
	return func(o *port.Options) {
		if o.Shard == 0 {
			memory = ledger.NewStateMemory(&core.MemoryPlan{State: bytes}, o.Shards, pool)
		}
		o.StateMemory = memory
	}
}
