package main

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// forcedRecovery destroys up to a majority of the nodes and follows the manual: force-controller if
// the voters have lost their majority, abandon, and empty data directories. The doomed nodes are first
// cut off from each other, so everything that was acknowledged is on a survivor and no checker is
// relaxed.
func (c *cluster) forcedRecovery() {
	if c.failed != nil || !c.has("force") || c.plan.flips {
		return
	}
	c.once(atRest, func() {})
	c.await(clusterHealTime, c.changed)
	c.await(clusterHealTime, c.settled)
	c.await(clusterHealTime, c.consumed)
	lost, survivors := c.chooseLost()
	if c.failed != nil || len(lost) == 0 {
		return
	}
	c.until(c.clock.monotonic+1e9, nil)
	if len(c.queues) == 0 { // a job that is being dead-lettered during abandon may be stored twice
		c.writeAfter = math.MaxInt64
	}
	for _, from := range lost {
		for _, to := range lost {
			c.cut(from, to, 2e9)
		}
	}
	c.until(c.clock.monotonic+c.between(1e9, 2e9), nil)
	abandon := &proto.AlterClusterRequest{Action: proto.ClusterActionAbandon, TimeoutMs: 10_000}
	for _, n := range lost {
		c.note("lost permanently", int64(n.id))
		n.held = true
		n.kill()
		abandon.Replicas = append(abandon.Replicas, uint32(n.id))
	}
	c.faults.injected.forced++
	c.forceController(lost, survivors)
	c.admin.insist(abandon, func(m proto.Message, _ *proto.Error) bool { return m != nil })
	c.await(clusterHealTime, c.changed)
	for _, n := range lost {
		c.once(func(r *proto.DescribeClusterResponse) bool {
			return n.in(r).State == proto.NodeStateVacant
		}, func() { n.files, n.rules, n.held, n.replaced = mem.New(), nil, false, true })
	}
	c.await(clusterHealTime, c.changed)
	c.await(clusterHealTime, c.allServe)
	c.awaitWrites(clusterHealTime, 1)
}

// chooseLost draws nodes until a majority is lost, but leaves each partition a replica.
func (c *cluster) chooseLost() (lost, survivors []*node) {
	for _, i := range c.random.Perm(len(c.nodes)) {
		n := c.nodes[i]
		if n.leaves || c.failed != nil {
			continue
		}
		with, needed := append(slices.Clone(lost), n), false
		n.view.TopicsAfter("", func(t *core.Topic) bool {
			for _, p := range t.Partitions {
				needed = needed || !slices.ContainsFunc(append([]core.NodeID{p.Leader}, p.Voters...),
					func(id core.NodeID) bool { return !slices.Contains(with, c.nodes[id-1]) })
			}
			return true
		})
		if needed || 2*len(lost) > c.size {
			survivors = append(survivors, n)
		} else {
			lost = with
		}
	}
	return lost, survivors
}

// forceController restarts the survivors and forces the one with the highest metadata epoch, if most
// voters are lost.
func (c *cluster) forceController(lost, survivors []*node) {
	margin := 0
	for _, n := range slices.Concat(lost, survivors) {
		if n.in(c.described).Voter && slices.Contains(lost, n) {
			margin--
		} else if n.in(c.described).Voter {
			margin++
		}
	}
	if margin > 0 {
		return
	}
	for _, n := range survivors {
		n.kill()
	}
	c.until(c.clock.monotonic+1e9, nil)
	newest := slices.MaxFunc(survivors, func(a, b *node) int {
		return int(a.view.Epoch()) - int(b.view.Epoch())
	})
	c.note("force-controller", int64(newest.id), int64(newest.view.Epoch()))
	newest.force = newest.view.Epoch()
	newest.kill()
	c.await(clusterHealTime, c.allServe)
}
