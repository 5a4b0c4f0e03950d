package fault

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// fullRoom leaves a node slightly over its limit, because each kind of state keeps a few spare kilobytes.
const fullRoom = -32 << 10

// announceTime is how long the nodes of a cluster take to learn of each other's memory.
const announceTime = 1200e6

// LimitMemory adds memory pressure to the run's other faults. It must be called before the nodes start.
func (c *Injector) LimitMemory() {
	c.Plan.Pressure = &world.Pressure{Speedup: world.Pick(c.World, 300, 1000, 3000), MayEvict: c.CheckEviction}
}

// beginPressure fills and frees the memory of some nodes until healing.
func (c *Injector) beginPressure() {
	change := func() {
		for _, n := range c.Nodes {
			n.Crowd()
		}
		// With 512 KiB, a node evicts but rejects nothing.
		room, relieve := world.Pick(c.World, fullRoom, fullRoom, -4<<10, 16<<10, 512<<10), c.Chance(3)
		for _, n := range c.someNodes() {
			if relieve {
				n.Relieve()
			} else {
				n.Squeeze(room, c.Random.IntN(10))
			}
		}
	}
	change()
	c.Repeat(10e6, world.Pick[int64](c.World, 200e6, 1e9, 2e9), change)
}

// WithFullMemory runs do while no node has memory for new state, if the run has memory pressure. Workloads use
// it to show that accepted work finishes.
func (c *Injector) WithFullMemory(do func()) {
	if c.Plan.Pressure == nil {
		do()
		return
	}
	for _, n := range c.Nodes {
		n.Squeeze(fullRoom, c.Random.IntN(7)) // only passing requests can use the rest of the overdraft
	}
	do()
	if c.FreeMemory(); c.Clustered {
		c.Sleep(announceTime)
	}
}

// CheckMemoryReleased disconnects all clients permanently. Every reservation must then return to zero. Some runs
// first delete their topics, whose state must be released too. The others keep their files for verification.
func (c *Injector) CheckMemoryReleased() {
	if c.Plan.Pressure == nil || c.Failed != nil {
		return
	}
	if c.Bucket == nil && !c.LosesHistory && !c.Plan.SkipShutdown && c.Chance(3) {
		c.deleteAllTopics()
		c.awaitEachNode(func(n *world.Node) string {
			return n.StateInUse(ledger.Producers, ledger.MessageIDs, ledger.Jobs, ledger.Schedules)
		})
	}
	c.ClientsLockedOut = true
	for _, n := range c.Nodes {
		for _, wire := range slices.Clone(n.Wires) {
			wire.Reset()
		}
	}
	c.awaitEachNode((*world.Node).Reservations)
}

// deleteAllTopics deletes dead-letter topics after the topics that use them.
func (c *Injector) deleteAllTopics() {
	for _, deadLetters := range []bool{false, true} {
		for _, t := range c.AllTopics() {
			if t.Created && !t.Deleted && t.DeadLetters == deadLetters && !core.TopicReserved(t.Name) {
				c.DeleteTopic(t, func() {})
			}
		}
		c.Await(world.HealTime, c.Changed)
	}
}

func (c *Injector) awaitEachNode(missing func(*world.Node) string) {
	c.Await(world.HealTime, func() (first string) {
		for _, n := range c.Nodes {
			if n.State == world.NodeUp && !n.Leaves {
				first = cmp.Or(first, missing(n))
			}
		}
		return first
	})
}
