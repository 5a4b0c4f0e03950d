package port

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
)

// RemoteOptions configures tiered storage on a shard. A field that is 0 has its default.
type RemoteOptions struct {
	// MemoryBytes is the shard's share of remote.memory.
	MemoryBytes int64
}

func (o RemoteOptions) withDefaults() RemoteOptions {
	o.MemoryBytes = cmp.Or(o.MemoryBytes, int64(core.RemoteMemoryPerShardMin))
	return o
}
