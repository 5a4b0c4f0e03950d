package fault

import (
	"maps"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// forcedRecovery destroys up to a majority of the nodes and follows the manual: force-controller if
// the voters have lost their majority, abandon, and empty data directories. The doomed nodes are first
// cut off from each other, so everything that was acknowledged is on a survivor and no checker is
// relaxed. loseHistory covers the other case.
func (c *Injector) forcedRecovery() {
	if c.Failed != nil || !c.Has("force") || c.Plan.Flips {
		return
	}
	if c.LoseNodesSafely() {
		c.eachWorkload(func(view *client.Cluster) { view.AwaitWrites(world.HealTime, 1) })
	}
}

// LoseNodesSafely chooses nodes to lose, and abandons them once the survivors have all their data. It
// returns false if no node can be lost.
func (c *Injector) LoseNodesSafely() bool {
	c.awaitRest()
	if c.Healed || !c.Plan.Combined { // otherwise many producers are running, and some consumer always lags
		c.eachWorkload(func(view *client.Cluster) {
			view.WriteAfter = c.Clock.Elapsed // its producers pause, so that slow consumers catch up
			c.Await(world.HealTime, view.Consumed)
		})
	} else {
		defer c.eachWorkload(func(view *client.Cluster) { view.Paused = false })
		c.eachWorkload(c.emptyQueues)
	}
	lost, survivors := c.ChooseLost()
	if c.Failed != nil || len(lost) == 0 {
		return false
	}
	c.Sleep(1e9)
	c.eachWorkload(func(view *client.Cluster) {
		if len(view.Queues) == 0 { // a job that is being dead-lettered during abandon may be stored twice
			view.WriteAfter = math.MaxInt64
		}
	})
	for _, from := range lost {
		for _, to := range lost {
			c.Cut(from, to, 2e9)
		}
	}
	c.Sleep(c.Between(1e9, 2e9))
	// The controller may have moved a partition onto the doomed nodes since they were chosen.
	if !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool { return !n.Leaves && seesPartitionOnlyOn(n, lost) }) {
		c.Abandon(lost, survivors)
	}
	return true
}

// emptyQueues pauses the producers of a workload with queue groups, and waits until their jobs are finished.
func (c *Injector) emptyQueues(view *client.Cluster) {
	view.Paused = len(view.Queues) > 0 && len(view.Producers) > 0
	if view.Paused {
		c.Await(world.HealTime, view.JobsFinished)
	}
}

// Abandon destroys nodes, and recovers the cluster from the survivors.
func (c *Injector) Abandon(lost, survivors []*world.Node) {
	abandon := &proto.AlterClusterRequest{Action: proto.ClusterActionAbandon, TimeoutMs: 10_000}
	for _, n := range lost {
		c.Note("lost permanently", int64(n.ID))
		n.KeptDown, n.Force = true, 0
		n.Kill()
		abandon.Replicas = append(abandon.Replicas, uint32(n.ID))
	}
	c.Count(world.CountForced)
	c.AbandonedAt = math.MaxInt64
	defer func() { c.AbandonedAt = c.Clock.Elapsed }()
	// Followers can commit an entry before their leader has written it, so a surviving leader must
	// not be killed right away.
	c.Sleep(1e9)
	c.forceController(lost, survivors)
	c.Admin.Retry(abandon, func(m proto.Message, _ *proto.Error) bool { return m != nil })
	c.Await(world.HealTime, c.Changed)
	for _, n := range lost {
		c.Once(func(r *proto.DescribeClusterResponse) bool {
			return entryOf(n, r).State == proto.NodeStateVacant
		}, func() { n.Files, n.Rules, n.KeptDown, n.Replaced = mem.New(), nil, false, true })
	}
	c.Await(world.HealTime, c.Changed)
	c.Await(world.HealTime, c.AllServe)
}

// ChooseLost draws nodes until a majority is lost, but leaves each partition a replica.
func (c *Injector) ChooseLost() (lost, survivors []*world.Node) {
	for _, i := range c.Random.Perm(len(c.Nodes)) {
		n := c.Nodes[i]
		if n.Leaves || c.Failed != nil {
			continue
		}
		with := append(slices.Clone(lost), n)
		if seesPartitionOnlyOn(n, with) || 2*len(lost) > c.Size {
			survivors = append(survivors, n)
		} else {
			lost = with
		}
	}
	return lost, survivors
}

// seesPartitionOnlyOn reports whether, in n's metadata, some partition has all its replicas on nodes.
func seesPartitionOnlyOn(n *world.Node, nodes []*world.Node) (found bool) {
	elsewhere := func(id core.NodeID) bool { return !slices.Contains(nodes, n.World.Nodes[id-1]) }
	n.View.TopicsAfter("", func(t *core.Topic) bool {
		for _, p := range t.Partitions {
			found = found || !elsewhere(p.Leader) && !slices.ContainsFunc(p.Voters, elsewhere)
		}
		return !found
	})
	return found
}

// forceController restarts the survivors and forces the one with the highest metadata epoch, if most
// voters are lost.
func (c *Injector) forceController(lost, survivors []*world.Node) {
	margin := 0
	for _, n := range slices.Concat(lost, survivors) {
		if entryOf(n, c.Described).Voter && slices.Contains(lost, n) {
			margin--
		} else if entryOf(n, c.Described).Voter {
			margin++
		}
	}
	if margin > 0 {
		return
	}
	for _, n := range survivors {
		n.Force = 0
		n.Kill()
	}
	c.Sleep(1e9)
	newest := slices.MaxFunc(survivors, func(a, b *world.Node) int {
		return int(a.View.Epoch()) - int(b.View.Epoch())
	})
	c.Count(world.CountForcedControllers)
	c.Note("force-controller", int64(newest.ID), int64(newest.View.Epoch()))
	if c.LosesHistory { // the survivors may decide otherwise than the lost majority did
		maps.DeleteFunc(c.Views, func(epoch uint64, _ string) bool { return epoch > newest.View.Epoch() })
	}
	newest.Force = newest.View.Epoch()
	newest.Kill()
	c.Await(world.HealTime, c.AllServe)
}
