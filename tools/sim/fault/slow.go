package fault

import (
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// DemotionTime is how soon a slow node must have lost its leaderships.
const DemotionTime = 30e9

// SlowCauses are the ways in which Slow can slow a node down.
var SlowCauses = []health.Cause{health.CPU, health.Network, health.Reads, health.Writes}

// Slowdown is a fault that slows down one resource of a node.
type Slowdown struct {
	node  *world.Node
	rule  mem.Fault
	ended bool
}

// Slow delays a node's CPU, network, reads or writes.
func Slow(n *world.Node, cause health.Cause, delay int64) *Slowdown {
	w, s := n.World, &Slowdown{node: n}
	w.Note("slow "+cause.String()+", in ms", int64(n.ID), delay/1e6)
	switch cause {
	case health.CPU:
		s.stutter(delay)
	case health.Network:
		n.Lag = delay / 2
	default:
		s.rule = mem.Fault{Kind: core.DiskRead, Count: -1, Action: mem.FaultDelay, Delay: delay}
		if cause == health.Writes {
			s.rule.Kind = core.DiskSync
		}
		w.Inject(n, &s.rule)
	}
	return s
}

// stutter pauses the node for three quarters of the time, as a CPU quota does.
func (s *Slowdown) stutter(pause int64) {
	if n := s.node; !s.ended {
		n.PausedUntil = max(n.PausedUntil, n.Monotonic()+pause)
		n.World.After(pause*4/3, func() { s.stutter(pause) })
	}
}

// Hits returns how many disk operations were delayed.
func (s *Slowdown) Hits() int { return s.rule.Hits() }

// End restores the node's speed.
func (s *Slowdown) End() { s.ended, s.node.Lag, s.rule.Skip = true, 0, math.MaxInt }

func (c *Injector) slowDelay() int64 { return c.Between(150e6, 400e6) }

// slowBriefly slows a node down while other faults are active. lastingSlowness runs after they are healed.
func (c *Injector) slowBriefly(n *world.Node) {
	lasts := c.outage()
	n.Blame(lasts)
	c.After(lasts, Slow(n, world.Pick(c.World, SlowCauses...), c.slowDelay()).End)
}

// lastingSlowness slows down one node, which must be demoted, or all of them, of which none may be.
func (c *Injector) lastingSlowness() {
	if c.Failed != nil || !c.Has("slow") {
		return
	}
	c.Sleep(world.OutageMax) // the brief slowdowns end
	c.Await(world.HealTime, c.Settled)
	up := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *world.Node) bool { return n.State != world.NodeUp || n.Leaves })
	if len(up) < health.NodesMin || slices.ContainsFunc(up, func(n *world.Node) bool { return n.SlowCause != "" }) {
		return
	}
	c.eachWorkload(func(view *client.Cluster) { view.WriteAfter = math.MaxInt64 })
	defer c.eachWorkload(func(view *client.Cluster) { view.AwaitWrites(world.HealTime, 1) })
	cause, delay := world.Pick(c.World, SlowCauses...), c.slowDelay()
	if c.Chance(4) {
		for _, n := range up {
			defer Slow(n, cause, delay).End()
		}
		c.Count(world.CountSlowClusters)
		c.Sleep(DemotionTime)
		return
	}
	n := world.Pick(c.World, up...)
	n.Blame(DemotionTime)
	s := Slow(n, cause, delay)
	defer s.End()
	c.awaitDemotion(s, cause, up)
}

// awaitDemotion returns early if the workloads don't use the slow disk, because nothing shows the fault then.
func (c *Injector) awaitDemotion(s *Slowdown, cause health.Cause, up []*world.Node) {
	n, life, syncs := s.node, s.node.Life, map[*world.Node]uint64{}
	writers := func() (list []*world.Node) {
		for _, node := range up {
			if count := journalSyncs(node); count > syncs[node] {
				list, syncs[node] = append(list, node), count
			}
		}
		return list
	}
	writers()
	if h := c.anyPartition(); h != nil && cause == health.Reads {
		h.Cluster.NewConsumer(h).Follow()
	}
	problem := ""
	for end := c.Clock.Elapsed + DemotionTime; c.Clock.Elapsed < end && c.Failed == nil; {
		c.Sleep(1500e6)
		if list := writers(); n.Life != life || cause == health.Reads && s.Hits() == 0 ||
			cause == health.Writes && (len(list) < health.NodesMin || !slices.Contains(list, n)) {
			return
		}
		if problem = c.Demoted(n, cause); problem == "" {
			c.Count(world.CountDemotions)
			return
		}
	}
	c.Fail("%s\n%s", problem, c.Describe())
}

func journalSyncs(n *world.Node) (sum uint64) {
	if n.State == world.NodeUp {
		for _, s := range n.Step.Snapshots() {
			sum += s.Store.JournalSyncs
		}
	}
	return sum
}

// Demoted checks that a node has named the cause, is not the controller, and leads only partitions
// without another replica.
func (c *Injector) Demoted(n *world.Node, cause health.Cause) (problem string) {
	if n.SlowCause != cause.String() {
		return fmt.Sprintf("%v has slow %v, but reports %q", n, cause, n.SlowCause)
	}
	c.NewestView().TopicsAfter("", func(t *core.Topic) bool {
		for number, p := range t.Partitions {
			if p.Leader == n.ID && len(p.Voters) > 1 {
				problem = fmt.Sprintf("the slow %v still leads %s/%d", n, t.Name, number)
			}
		}
		return problem == ""
	})
	if problem == "" && c.Controller() == n.ID {
		return fmt.Sprintf("the slow %v is still the controller", n)
	}
	return problem
}

// Controller waits until a node names a controller, and returns it.
func (c *Injector) Controller() (id core.NodeID) {
	c.Once(func(d *proto.DescribeClusterResponse) bool {
		id = core.NodeID(d.Controller)
		return id != 0
	}, func() {})
	if !c.Until(c.Clock.Elapsed+world.HealTime, func() bool { return id != 0 }) {
		c.Fail("there is no controller")
	}
	return id
}
