package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

const deletedReplica = "deleting an outdated replica to free disk space; it will be copied from its leader"

// someNodes draws a subset of the running nodes that is not empty.
func (c *cluster) someNodes() (some []*node) {
	for _, i := range c.random.Perm(len(c.nodes))[:1+c.random.IntN(len(c.nodes))] {
		some = append(some, c.nodes[i])
	}
	return some
}

// fill leaves some nodes less room than storage.min-free, and returns the function that ends this.
func (c *cluster) fill() (undo func()) {
	c.plan.fullDisk = true
	some := c.someNodes()
	for _, n := range some {
		total, free, _ := n.files.Space()
		room := c.between(128<<10, 400<<10)
		c.note("disk fills", int64(n.id), room)
		n.files.SetCapacity(total - free + room)
		c.faults.injected.full++
	}
	return func() {
		c.note("disks have room")
		for _, n := range some {
			n.files.SetCapacity(1 << 50)
		}
	}
}

// fillDisks fills disks while other faults are active. lastingFullDisks runs after they are healed.
func (c *cluster) fillDisks(*node) {
	c.after(2*c.outage(), c.fill())
}

// lastingFullDisks fills some disks under load. Every partition must then either accept batches or
// reject them with STORAGE_FULL, while trims, consumers and commits keep working.
func (c *cluster) lastingFullDisks() {
	if c.failed != nil || !c.has("fill") {
		return
	}
	undo := c.fill()
	c.writeAfter = math.MaxInt64
	c.until(c.clock.monotonic+6e9, nil) // a node looks at its free space every 5 seconds
	c.writeAfter = c.clock.monotonic
	trimTo := map[*history]int64{}
	for _, h := range c.histories() {
		if h.lastError = nil; h.strict() && !h.topic.grouped && !h.topic.compacted {
			trimTo[h] = c.between(0, h.end+1)
		}
	}
	c.await(2*failoverTime, func() (missing string) {
		for _, h := range c.histories() {
			if max(h.ackedFrom, h.rejectedAt) <= c.writeAfter {
				missing = fmt.Sprintf("%v neither takes nor rejects a batch on full disks; last error: %v",
					h, h.lastError)
			}
			if h.trimDone < trimTo[h] {
				c.trimTo(h, trimTo[h])
				missing = fmt.Sprintf("%v is not trimmed on full disks", h)
			}
		}
		for _, g := range c.streams {
			missing = cmp.Or(missing, g.missing())
		}
		return missing
	})
	c.awaitReaders(failoverTime, 1)
	down := pick(c.world, c.nodes...)
	c.loseNodeOnFullDisks(down)
	undo()
	down.held = down.leaves
	c.await(clusterHealTime, c.allServe)
	c.awaitWrites(clusterHealTime, 1)
	c.await(clusterHealTime, c.settled)
}

// loseNodeOnFullDisks kills a node. Every sync partition with at least three replicas must still
// accept or reject new batches. The retries of a batch that may yet be committed can only time out,
// so each partition gets a producer that never retries.
func (c *cluster) loseNodeOnFullDisks(n *node) {
	c.note("lost on full disks", int64(n.id))
	n.held = true
	n.kill()
	c.writeAfter = c.clock.monotonic + 2e9 // by then, the other nodes have noticed
	var waiting []*history
	for _, h := range c.histories() {
		if h.topic.factor >= 3 && h.topic.level == proto.DurabilitySync {
			c.newWriter(h).idempotent = false
			waiting = append(waiting, h)
		}
	}
	c.await(2*failoverTime, func() string {
		waiting = slices.DeleteFunc(waiting, func(h *history) bool {
			return max(h.ackedFrom, h.rejectedAt) > c.writeAfter
		})
		if len(waiting) == 0 {
			return ""
		}
		return fmt.Sprintf("%v neither takes nor rejects a batch on full disks without %v; last error: %v",
			waiting[0], n, waiting[0].lastError)
	})
}
