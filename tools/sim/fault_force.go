package main

import (
	"maps"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// forcedRecovery destroys up to a majority of the nodes and follows the manual: force-controller if
// the voters have lost their majority, abandon, and empty data directories. The doomed nodes are first
// cut off from each other, so everything that was acknowledged is on a survivor and no checker is
// relaxed. loseHistory covers the other case.
func (c *cluster) forcedRecovery() {
	if c.failed != nil || !c.has("force") || c.plan.flips {
		return
	}
	if c.loseNodesSafely(c.abandon) {
		c.awaitWrites(clusterHealTime, 1)
	}
}

// loseNodesSafely chooses nodes to lose, and calls abandon once the survivors have all their data. It
// returns false if no node can be lost.
func (c *cluster) loseNodesSafely(abandon func(lost, survivors []*node)) bool {
	c.once(atRest, func() {})
	c.await(clusterHealTime, c.changed)
	c.await(clusterHealTime, c.settled)
	c.await(clusterHealTime, c.consumed)
	lost, survivors := c.chooseLost()
	if c.failed != nil || len(lost) == 0 {
		return false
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
	// The controller may have moved a partition onto the doomed nodes since they were chosen.
	if !slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.leaves && n.seesPartitionOnlyOn(lost) }) {
		abandon(lost, survivors)
	}
	return true
}

// abandon destroys nodes, and recovers the cluster from the survivors.
func (c *cluster) abandon(lost, survivors []*node) {
	abandon := &proto.AlterClusterRequest{Action: proto.ClusterActionAbandon, TimeoutMs: 10_000}
	for _, n := range lost {
		c.note("lost permanently", int64(n.id))
		n.held, n.force = true, 0
		n.kill()
		abandon.Replicas = append(abandon.Replicas, uint32(n.id))
	}
	c.faults.injected.forced++
	// Followers can commit an entry before their leader has written it, so a surviving leader must
	// not be killed right away.
	c.until(c.clock.monotonic+1e9, nil)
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
}

// chooseLost draws nodes until a majority is lost, but leaves each partition a replica.
func (c *cluster) chooseLost() (lost, survivors []*node) {
	for _, i := range c.random.Perm(len(c.nodes)) {
		n := c.nodes[i]
		if n.leaves || c.failed != nil {
			continue
		}
		with := append(slices.Clone(lost), n)
		if n.seesPartitionOnlyOn(with) || 2*len(lost) > c.size {
			survivors = append(survivors, n)
		} else {
			lost = with
		}
	}
	return lost, survivors
}

// seesPartitionOnlyOn reports whether, in n's metadata, some partition has all its replicas on nodes.
func (n *node) seesPartitionOnlyOn(nodes []*node) (found bool) {
	elsewhere := func(id core.NodeID) bool { return !slices.Contains(nodes, n.world.nodes[id-1]) }
	n.view.TopicsAfter("", func(t *core.Topic) bool {
		for _, p := range t.Partitions {
			found = found || !elsewhere(p.Leader) && !slices.ContainsFunc(p.Voters, elsewhere)
		}
		return !found
	})
	return found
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
		n.force = 0
		n.kill()
	}
	c.until(c.clock.monotonic+1e9, nil)
	newest := slices.MaxFunc(survivors, func(a, b *node) int {
		return int(a.view.Epoch()) - int(b.view.Epoch())
	})
	c.note("force-controller", int64(newest.id), int64(newest.view.Epoch()))
	if c.losesHistory { // the survivors may decide otherwise than the lost majority did
		maps.DeleteFunc(c.views, func(epoch uint64, _ string) bool { return epoch > newest.view.Epoch() })
	}
	newest.force = newest.view.Epoch()
	newest.kill()
	c.await(clusterHealTime, c.allServe)
}
