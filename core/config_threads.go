package core

// OptimizeFor selects how the event loops trade CPU time for latency under light load.
type OptimizeFor uint8

const (
	// OptimizeBalanced spins briefly, and only while that finds work. It reads a steady load in batches.
	OptimizeBalanced OptimizeFor = iota
	// OptimizeLatency keeps pinned reactors spinning instead of sleeping. Shards spin too if a CPU is
	// spare, but replication threads never do.
	OptimizeLatency
	// OptimizeCPU never spins, and lets requests accumulate so that they share wakeups and fsyncs.
	OptimizeCPU
)

var optimizeForNames = []string{"balanced", "latency", "cpu"}

// LinkThreads returns the number of replication threads, which is 0 for a standalone broker.
func (c *Config) LinkThreads() int {
	if !c.Cluster.Enabled() {
		return 0
	}
	return LinkThreads(c.Broker.Shards)
}

// reserveFromCPUs is the smallest machine on which the default number of reactors leaves CPUs for
// other work. A smaller one would lose too large a share of its reactors.
const reserveFromCPUs = 8

// reservedCPUs returns how many of a machine's CPUs run neither shards nor reactors by default: one
// for each replication thread, and a tenth for interrupts, kernel workers and garbage collection.
func (c *Config) reservedCPUs(cpus int) int {
	if cpus < reserveFromCPUs {
		return 0
	}
	return c.LinkThreads() + max(1, cpus/10)
}
