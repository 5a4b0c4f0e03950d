package core

import "cmp"

// OptimizeFor selects how the event loops trade CPU time for latency under light load.
type OptimizeFor uint8

const (
	// OptimizeBalanced spins briefly, and only while that finds work. Requests can gather during a commit.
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
	return min(c.Broker.Shards, cmp.Or(c.Cluster.ReplicationThreads, max(1, c.Broker.Shards/shardsPerLinkThread)))
}

const (
	// reserveFromCPUs is the smallest machine on which the default number of reactors leaves CPUs for
	// other work. A smaller one would lose too large a share of its reactors.
	reserveFromCPUs = 8

	// memoryPerAutoShard is how much of memory.limit a new data directory needs for each automatic shard.
	memoryPerAutoShard = 512 * MiB

	// Encryption nearly doubles the work of replication. The additional threads take their CPUs from the
	// automatic reactors, but leave reactorsKeptWithTLS of them.
	shardsPerLinkThread    = 4
	shardsPerTLSLinkThread = 2
	reactorsKeptWithTLS    = 4
)

// chooseThreads resolves the automatic thread counts for a machine and its memory.limit.
func (c *Config) chooseThreads(m Machine, limit Size) {
	b := &c.Broker
	// Use fewer threads if there are many CPUs but little memory, as is common in a cgroup.
	affordable := 2 + int(max(0, limit-memoryLimitMin)/memoryPerThreadMin)
	threads := min(m.CPUs, affordable)
	shardCPUs := b.Shards
	if b.Shards == 0 {
		most := max(1, int(limit/memoryPerAutoShard), m.StoredShards)
		if b.Reactors == 0 {
			switch shardCPUs = threads / 2; {
			case shardCPUs <= most:
			case most > max(1, int(limit/memoryPerAutoShard)) && c.Remote.URL == "":
				threads = most + (most+1)/2 // the memory limited the stored shards, and fitThreads left this ratio
			default:
				threads = 2 * most
			}
		} else {
			shardCPUs = threads - b.Reactors
		}
		// Stored shards share these CPUs if the machine has shrunk, so that the reactors keep theirs.
		shardCPUs = min(max(1, shardCPUs), most, ShardsMax)
		b.Shards = cmp.Or(m.StoredShards, shardCPUs)
	}
	free := m.CPUs - shardCPUs
	if m.CPUs >= reserveFromCPUs {
		free -= max(1, m.CPUs/10) // for interrupts, kernel workers and the worker pool
		if c.Cluster.Enabled() && c.Cluster.CertFile != "" && c.Cluster.ReplicationThreads == 0 {
			c.Cluster.ReplicationThreads = max(c.LinkThreads(),
				min(b.Shards/shardsPerTLSLinkThread, free-cmp.Or(b.Reactors, reactorsKeptWithTLS)))
		}
		free -= c.LinkThreads()
	}
	if b.Reactors == 0 {
		b.Reactors = max(1, min(free, threads-shardCPUs, affordable-b.Shards, ReactorsMax))
	}
}

// tieringShardsMax returns the number of shards for which tiered storage has memory.
func (c *Config) tieringShardsMax() int {
	if c.Remote.URL == "" {
		return ShardsMax
	}
	return max(1, int(tieringMax(c.Memory.Limit)/RemoteMemoryPerShardMin))
}

// fitThreads lowers the automatic thread counts until memory.limit pays for them. It drops reactors first,
// because a change in the number of shards copies the journals.
func (c *Config) fitThreads(autoShards, autoReactors bool) {
	b := &c.Broker
	for planMemory(c.withSmallBudgets(usualConnections), 2).Total() > int(c.Memory.Limit) {
		fewerShards := autoShards && b.Shards > 1
		switch {
		case autoReactors && b.Reactors > 1 && (2*b.Reactors > b.Shards || !fewerShards):
			b.Reactors--
		case fewerShards:
			b.Shards--
		default:
			return
		}
	}
}
