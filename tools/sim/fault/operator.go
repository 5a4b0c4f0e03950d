package fault

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// This file simulates operator actions during faults.

// move sends one admin command that moves replicas or leaders. It may be lost or rejected.
func (c *Injector) move(n *world.Node) {
	h, p := c.anyPartition(), c.Admin.AnyNode()
	if h == nil || p == nil {
		return
	}
	t := h.Topic
	m := &proto.AlterClusterRequest{Topic: t.Name, Partition: h.Number}
	switch c.Random.IntN(7) {
	case 0:
		m = &proto.AlterClusterRequest{Action: proto.ClusterActionBalance}
	case 1, 2:
		m.Action, m.NodeID = proto.ClusterActionTransferLeader, uint32(n.ID)
	case 3, 4:
		m.Action = proto.ClusterActionMoveReplicas
		for _, i := range c.Random.Perm(len(c.Nodes))[:t.Factor] {
			m.Replicas = append(m.Replicas, uint32(i+1))
		}
	default:
		factor := max(c.FactorMin, 1+c.Random.IntN(3))
		m.Action, m.Partition, m.Factor = proto.ClusterActionSetFactor, 0, uint16(factor)
		t.Factor = min(t.Factor, factor)
	}
	p.Request(m, func(response proto.Message, _ *proto.Error) {
		if response != nil {
			c.commanded(m)
		}
	})
}

func (c *Injector) commanded(m *proto.AlterClusterRequest) {
	c.Count(world.CountCommands)
	c.Note(fmt.Sprint("ordered ", m.Action, " ", m.Topic, m.Replicas), int64(m.NodeID),
		int64(m.Partition), int64(m.Factor))
}

// command sends an admin command for a node. It is rejected while other nodes are down, and a retry
// may find the node already removed.
func (c *Injector) command(action proto.ClusterAction, n *world.Node, then func()) {
	m := &proto.AlterClusterRequest{Action: action, NodeID: uint32(n.ID), MetadataEpoch: c.Epoch}
	c.Admin.Retry(m, func(response proto.Message, e *proto.Error) bool {
		m.MetadataEpoch = c.Epoch // for the next attempt
		if response == nil && (e == nil || !strings.Contains(e.Text, "no node")) {
			return false
		}
		c.commanded(m)
		then()
		return true
	})
}

// entryOf returns the node's entry in a description, or nil.
func entryOf(n *world.Node, r *proto.DescribeClusterResponse) *proto.ClusterNode {
	i := slices.IndexFunc(r.Nodes, func(o proto.ClusterNode) bool {
		return o.NodeID == uint32(n.ID)
	})
	if i < 0 {
		return nil
	}
	return &r.Nodes[i]
}

// single wraps a fault so that only the first such fault in a run happens. Two could exceed the
// cluster's fault tolerance.
func single(do func(*Injector, *world.Node)) func(*Injector, *world.Node) {
	return func(c *Injector, n *world.Node) {
		if !c.Disrupted {
			c.Disrupted = true
			do(c, n)
		}
	}
}

func (c *Injector) drain(n *world.Node) {
	start, end := proto.ClusterActionDrain, proto.ClusterActionUndrain
	if c.Chance(3) {
		start, end = proto.ClusterActionStartMaintenance, proto.ClusterActionEndMaintenance
	}
	c.command(start, n, func() {
		c.Changes++
		c.After(c.outage(), func() {
			c.command(end, n, func() { c.Changes-- })
		})
	})
}

// exchange has a new node join, and decommissions another.
func (c *Injector) exchange(n *world.Node) {
	added := c.AddNode()
	added.Start()
	c.Once(func(r *proto.DescribeClusterResponse) bool { return entryOf(added, r) != nil }, func() {
		n.Leaves = true
		c.command(proto.ClusterActionDecommission, n, func() {
			c.Once(func(r *proto.DescribeClusterResponse) bool { return entryOf(n, r) == nil }, func() {
				n.KeptDown = true
				n.Kill()
			})
		})
	})
}

// replace replaces a node's disk with an empty one.
func (c *Injector) replace(n *world.Node) {
	vacant := func(r *proto.DescribeClusterResponse) bool {
		return entryOf(n, r).State == proto.NodeStateVacant
	}
	c.Once(client.AtRest, func() {
		c.Losses++
		n.KeptDown = true
		n.Kill()
		c.command(proto.ClusterActionReplace, n, func() {
			c.Once(vacant, func() {
				n.Files, n.Rules, n.KeptDown, n.Replaced = mem.New(), nil, false, true
			})
		})
	})
}

// deleteAnyTopic deletes a topic that a workload can spare, or else one that it creates and fills.
func (c *Injector) deleteAnyTopic(*world.Node) {
	spare := slices.DeleteFunc(c.AllTopics(), func(t *client.Topic) bool { return !t.Deletable || !t.Created || t.Deleted })
	if len(spare) > 0 {
		t := world.Pick(c.World, spare...)
		t.Owner.DeleteTopic(t, func() {})
	} else if len(c.Topics) < 2 {
		t := c.NewTopic()
		c.Changes++
		c.Create(t, func() {
			c.NewProducer(t.Partitions[0])
			c.After(c.outage(), func() { c.DeleteTopic(t, func() { c.Changes-- }) })
		})
	}
}
