package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// Pressure lets a simulation fill a shard's memory and see evictions within seconds. See ADR 10.
type Pressure struct {
	// Ballast is counted as if the shard held that much more state.
	Ballast ledger.Usage
	// Speedup multiplies the idle times of producers.
	Speedup int
	// MayEvict is called before a producer is evicted, with the first sequence number of its last batch.
	MayEvict func(id core.ProducerID, sequence int32) bool
}
