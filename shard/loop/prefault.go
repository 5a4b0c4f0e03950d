package loop

import "github.com/pulsemq/pulsemq/ring/arena"

// A load needs memory at once for the data that each partition has not written to its segment yet. A node keeps that
// much resident for all of its replicas, so a follower is ready to lead (ADR 11).

const (
	// smallNodeReplicas get no memory in advance.
	smallNodeReplicas = 32

	// readyFlushes is the memory for each further replica, in units of storage.flush-bytes: one is being written
	// while the next one fills.
	readyFlushes = 2

	// readyBytesMax is the limit for all shards together, because most of a node's thousands of partitions are quiet.
	readyBytesMax = 256 << 20

	// The reactors keep 1/readyIngestShare as much as the shards, for the batches in flight.
	readyIngestShare = 4
)

// prefault keeps a shard's arena ready for a load, and reports the page faults that the shard still waits for.
func (n *Node) prefault(l *Loop, local *arena.Local) {
	counted := 0
	local.KeepReady(func() int64 {
		if count := l.machine.Store.LogCount(); count != counted {
			n.replicas.Add(int64(count - counted))
			counted = count
		}
		return n.readyBytes()
	})
	for _, memory := range l.memory {
		memory.ReportFaults(l.latency.Faulted)
	}
}

// readyBytes returns the memory that each shard keeps resident. The heap comes first.
func (n *Node) readyBytes() int64 {
	if state := n.options.StateMemory; state != nil && state.Shortfall.Load() > 0 {
		return 0
	}
	c := n.options.Config
	bytes := max(0, n.replicas.Load()-smallNodeReplicas) * readyFlushes * int64(c.Storage.FlushBytes)
	return min(min(bytes, readyBytesMax)/int64(c.Broker.Shards), n.budget.Cache)
}

// readyIngestBytes is like readyBytes, for a reactor's arena that serves some shards.
func (n *Node) readyIngestBytes(shards int) int64 {
	return n.readyBytes() * int64(shards) / readyIngestShare / int64(n.options.Config.Broker.Reactors)
}
