package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// abandonTurn is the seed, modulo 8, of the runs in which a cluster abandons a partition.
const abandonTurn = 5

// abandonFaults are the faults while a node is abandoned. They move no replicas.
var abandonFaults = []string{"kill", "stop", "power", "split", "pause"}

// abandonPartition destroys the node that has a partition's only replica, and abandons that node during
// faults. The partition must continue from its restore point, however long the bucket is unavailable.
func (r *tieringRun) abandonPartition() {
	if !r.clustered || r.plan.flips { // the node might have the last intact copy of another partition
		return
	}
	r.recoverFully()
	p, producer := r.addLonePartition()
	r.until(r.clock.monotonic+r.between(300e6, 1200e6), nil)
	p.protected.end = p.end
	r.until(r.clock.monotonic+lossBound, nil)
	r.once(atRest, func() {})
	if r.await(clusterHealTime, r.changed); r.failed != nil {
		return
	}
	ahead := p.readToEnd()
	ahead.disconnect()
	voters := r.newestView().TopicByName(p.topic.name).Partitions[0].Voters
	if len(voters) != 1 { // the controller is moving it
		return
	}
	lost := r.nodes[voters[0]-1]
	lost.held, producer.stopped = true, true
	lost.kill()
	producer.disconnect()
	// A restore point that arrived after the install would rightly fence the partition.
	r.until(r.clock.monotonic+100e6, nil)
	r.await(clusterHealTime, func() string { return r.bucket.pendingUnder(p.id) })
	lostEnd := p.end // it includes all that the node has uploaded
	p.expectRestore()

	r.kinds = []clusterFault{clusterFaultNamed(pick(r.world, abandonFaults...))}
	r.runFaults(0)
	r.after(1e9, func() { r.bucket.interrupt(nil) })
	r.changes++
	r.after(r.between(1200e6, 2500e6), func() {
		r.changes--
		r.heal()
		r.bucket.heal()
	})
	r.abandon([]*node{lost}, slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n == lost || n.leaves }))
	if r.failed != nil {
		return
	}
	if p.auditRestored(); p.end > 0 {
		r.count(eventRefill)
	}
	r.checkTruncation(ahead)
	// A sweep spares the lost node's last objects until the remote end has passed them.
	r.newWriter(p.history)
	r.await(clusterHealTime, func() string {
		if p.end < lostEnd {
			return fmt.Sprintf("%v has grown to %d of %d; last error: %v", p.history, p.end, lostEnd, p.lastError)
		}
		return ""
	})
}

// addLonePartition creates a topic with one partition and one replica, and starts its producer.
func (r *tieringRun) addLonePartition() (*tieredPartition, *writer) {
	t := r.newTieredTopic(1, nil)
	if t.factor, t.plain = 1, true; r.chance(3) {
		t.compact()
	}
	r.create(t.clusterTopic, func() {})
	r.await(clusterHealTime, r.changed)
	r.learnIDs()
	return t.logs[0], r.newWriter(t.partitions[0])
}

// pendingUnder describes a put or delete of a partition's key that has yet to take effect.
func (b *bucket) pendingUnder(id core.PartitionID) string {
	for _, c := range b.pending {
		if dir, _, ok := b.contents.locate(c.key); ok && dir.partition == id {
			return c.key + " is still being changed"
		}
	}
	return ""
}
