package fault

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// someNodes draws a subset of the running nodes that is not empty.
func (c *Injector) someNodes() (some []*world.Node) {
	for _, i := range c.Random.Perm(len(c.Nodes))[:1+c.Random.IntN(len(c.Nodes))] {
		some = append(some, c.Nodes[i])
	}
	return some
}

// Fill leaves some nodes less room than storage.min-free, and returns the function that ends this.
func (c *Injector) Fill() (undo func()) {
	c.Plan.FullDisk = true
	some := c.someNodes()
	for _, n := range some {
		total, free, _ := n.Files.Space()
		room := c.Between(128<<10, 400<<10)
		c.Note("disk fills", int64(n.ID), room)
		n.Files.SetCapacity(total - free + room)
		c.Count(world.CountFull)
	}
	return func() {
		c.Note("disks have room")
		for _, n := range some {
			n.Files.SetCapacity(1 << 50)
		}
	}
}

// fillDisks fills disks while other faults are active. lastingFullDisks runs after they are healed.
func (c *Injector) fillDisks(*world.Node) {
	c.After(2*c.outage(), c.Fill())
}

// lastingFullDisks fills some disks under load. Every partition must then either accept batches or
// reject them with STORAGE_FULL, while trims, consumers and commits keep working.
func (c *Injector) lastingFullDisks() {
	if c.Failed != nil || !c.Has("fill") {
		return
	}
	if c.Clustered {
		c.awaitRest() // a replaced node cannot get its replicas once the disks are full
	}
	undo := c.Fill()
	c.eachWorkload(func(view *client.Cluster) { view.WriteAfter = math.MaxInt64 })
	c.Sleep(6e9) // a node looks at its free space every 5 seconds
	c.eachWorkload(workOnFullDisks)
	down := world.Pick(c.World, c.Nodes...)
	c.Note("lost on full disks", int64(down.ID))
	down.KeptDown = true
	down.Kill()
	c.eachWorkload(respondWithoutNode)
	undo()
	down.KeptDown = down.Leaves
	c.Await(world.HealTime, c.AllServe)
	c.eachWorkload(func(view *client.Cluster) { view.AwaitWrites(world.HealTime, 1) })
	c.Await(world.HealTime, c.Settled)
}

func workOnFullDisks(c *client.Cluster) {
	c.WriteAfter = c.Clock.Elapsed
	trimTo := map[*client.History]int64{}
	for _, h := range c.Produced() {
		if h.LastError = nil; h.Strict() && h.Topic.Trimmable {
			trimTo[h] = c.Between(0, h.End+1)
		}
	}
	c.Await(2*client.FailoverTime, func() (missing string) {
		for _, h := range c.Produced() {
			if max(h.AckedFrom, h.RejectedAt) <= c.WriteAfter {
				missing = fmt.Sprintf("%v neither takes nor rejects a batch on full disks; last error: %v",
					h, h.LastError)
			}
			if h.TrimDone < trimTo[h] {
				c.TrimTo(h, trimTo[h])
				missing = fmt.Sprintf("%v is not trimmed on full disks", h)
			}
		}
		for _, g := range c.Streams {
			missing = cmp.Or(missing, g.Missing())
		}
		return missing
	})
	c.AwaitConsumers(client.FailoverTime, 1)

}

// respondWithoutNode runs after a node is killed. Every sync partition with at least three replicas must still
// accept or reject new batches. The retries of a batch that may yet be committed can only time out,
// so each partition gets a producer that never retries.
func respondWithoutNode(c *client.Cluster) {
	c.WriteAfter = c.Clock.Elapsed + 2e9 // by then, the other nodes have noticed
	var waiting []*client.History
	for _, h := range c.Produced() {
		if h.Topic.Factor >= 3 && h.Topic.Level == proto.DurabilitySync {
			c.NewProducer(h).Idempotent = false
			waiting = append(waiting, h)
		}
	}
	c.Await(2*client.FailoverTime, func() string {
		waiting = slices.DeleteFunc(waiting, func(h *client.History) bool {
			return max(h.AckedFrom, h.RejectedAt) > c.WriteAfter
		})
		if len(waiting) == 0 {
			return ""
		}
		return fmt.Sprintf("%v neither takes nor rejects a batch on full disks without one node; last error: %v",
			waiting[0], waiting[0].LastError)
	})
}
