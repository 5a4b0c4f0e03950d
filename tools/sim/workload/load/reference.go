package load

import (
	"fmt"
	"io"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	referenceRate = 10e6 // messages per second
	// referenceIdle lets the replicas finish their setup before the load starts. The simulated disks keep
	// their data in memory, so the load itself must be short.
	referenceIdle = 2e9
)

var referenceMachine = core.Machine{CPUs: 32, MemoryBytes: 128 * core.GiB}

// configureReference gives the nodes the default threads, rings and memory of referenceMachine. Their journals
// stay small, because large batches bypass them.
func (r *loadRun) configureReference() {
	defaults, errs := core.ParseConfig([]core.Setting{{Key: "cluster.listen", Value: "127.0.0.1:9091"}}, referenceMachine)
	core.Assert(errs == nil && defaults.Broker.Shards == r.threads, "the reference load must use the default shard count")
	w, p := r.World, &r.World.Plan
	p.Reactors, p.WindowBudget = defaults.Broker.Reactors, core.PlanMemory(&defaults).Windows*int64(defaults.Broker.Reactors)
	p.RequestSlots, p.ResponseSlots, p.MessageSlots = 0, 0, 0
	p.IngestBytes, p.LocalBytes, p.HoldBytes, p.CacheBytes = 0, 0, 0, 0
	w.OnStart = append(w.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		c := &n.Config
		c.Memory, c.Producer, c.Storage.TailCache = defaults.Memory, defaults.Producer, defaults.Storage.TailCache
		c.Network.WindowBytes, c.Cluster.ReplicationThreads = defaults.Network.WindowBytes, defaults.LinkThreads()
	})
}

// Reference checks that three large nodes acknowledge 10 million messages a second, and returns an exit code.
func Reference(seed uint64, out io.Writer) int {
	l := load{Nodes: 3, threads: 16, partitions: 128, connections: 96, inFlight: 1, records: 1000,
		bandwidth: 3e9, duration: 150 * time.Millisecond, reference: true}
	c, err := l.run(seed)
	if err == nil {
		c.print(out)
		// A quorum would hide a follower that falls behind, so the bytes of all replicas count too.
		acked, stored := c.perSecond(c.messages), c.perSecond(c.segmentBytes)/float64(l.Nodes)/loadRecordBytes
		if min(acked, stored) >= referenceRate && c.errors == 0 {
			return 0
		}
		err = fmt.Errorf("%.0f messages a second were acknowledged and %.0f stored, with %d errors; want %.0f and no errors",
			acked, stored, c.errors, referenceRate)
	}
	fmt.Fprintf(out, "seed %d FAILED: %v\n", seed, err)
	return 1
}
