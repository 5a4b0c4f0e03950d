package main

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// This file simulates operator actions during faults.

// move sends one admin command that moves replicas or leaders. It may be lost or rejected.
func (c *cluster) move(n *node) {
	h, p := pick(c.world, c.histories()...), c.admin.anyNode()
	if p == nil {
		return
	}
	t := h.topic
	m := &proto.AlterClusterRequest{Topic: t.name, Partition: h.number}
	switch c.random.IntN(7) {
	case 0:
		m = &proto.AlterClusterRequest{Action: proto.ClusterActionBalance}
	case 1, 2:
		m.Action, m.NodeID = proto.ClusterActionTransferLeader, uint32(n.id)
	case 3, 4:
		m.Action = proto.ClusterActionMoveReplicas
		for _, i := range c.random.Perm(len(c.nodes))[:t.factor] {
			m.Replicas = append(m.Replicas, uint32(i+1))
		}
	default:
		factor := max(c.factorMin, 1+c.random.IntN(3))
		m.Action, m.Partition, m.Factor = proto.ClusterActionSetFactor, 0, uint16(factor)
		t.factor = min(t.factor, factor)
	}
	p.ask(m, func(answer proto.Message, _ *proto.Error) {
		if answer != nil {
			c.ordered(m)
		}
	})
}

func (c *cluster) ordered(m *proto.AlterClusterRequest) {
	c.faults.injected.orders++
	c.note(fmt.Sprint("ordered ", m.Action, " ", m.Topic, m.Replicas), int64(m.NodeID),
		int64(m.Partition), int64(m.Factor))
}

// order sends an admin command for a node. It is rejected while other nodes are down, and a retry
// may find the node already removed.
func (c *cluster) order(action proto.ClusterAction, n *node, then func()) {
	m := &proto.AlterClusterRequest{Action: action, NodeID: uint32(n.id), MetadataEpoch: c.epoch}
	c.admin.insist(m, func(answer proto.Message, e *proto.Error) bool {
		m.MetadataEpoch = c.epoch // for the next attempt
		if answer == nil && (e == nil || !strings.Contains(e.Text, "no node")) {
			return false
		}
		c.ordered(m)
		then()
		return true
	})
}

// once waits until a node's description of the cluster satisfies so.
func (c *cluster) once(so func(*proto.DescribeClusterResponse) bool, then func()) {
	since := c.epoch
	c.admin.insist(&proto.DescribeClusterRequest{Moves: true},
		func(m proto.Message, _ *proto.Error) bool {
			r, ok := m.(*proto.DescribeClusterResponse)
			if ok {
				c.described = r
			}
			if ok = ok && r.MetadataEpoch >= since && so(r); ok {
				then()
			}
			return ok
		})
}

// atRest reports whether no moves are pending and the metadata can survive the loss of a node.
func atRest(r *proto.DescribeClusterResponse) bool {
	voters := 0
	for _, n := range r.Nodes {
		if !n.Heard || n.State != proto.NodeStateActive {
			return false
		}
		if n.Voter {
			voters++
		}
	}
	return voters >= 3 && len(r.Moves) == 0
}

// in returns the node's entry in a description, or nil.
func (n *node) in(r *proto.DescribeClusterResponse) *proto.ClusterNode {
	i := slices.IndexFunc(r.Nodes, func(o proto.ClusterNode) bool {
		return o.NodeID == uint32(n.id)
	})
	if i < 0 {
		return nil
	}
	return &r.Nodes[i]
}

// single wraps a fault so that only the first such fault in a run happens. Two could exceed the
// cluster's fault tolerance.
func single(do func(*cluster, *node)) func(*cluster, *node) {
	return func(c *cluster, n *node) {
		if !c.hadSingle {
			c.hadSingle = true
			do(c, n)
		}
	}
}

func (c *cluster) drain(n *node) {
	c.order(proto.ClusterActionDrain, n, func() {
		c.changes++
		c.after(c.outage(), func() {
			c.order(proto.ClusterActionUndrain, n, func() { c.changes-- })
		})
	})
}

// exchange has a new node join, and decommissions another.
func (c *cluster) exchange(n *node) {
	added := c.addNode()
	added.start()
	c.once(func(r *proto.DescribeClusterResponse) bool { return added.in(r) != nil }, func() {
		n.leaves = true
		c.order(proto.ClusterActionDecommission, n, func() {
			c.once(func(r *proto.DescribeClusterResponse) bool { return n.in(r) == nil }, func() {
				n.held = true
				n.kill()
			})
		})
	})
}

// replace replaces a node's disk with an empty one.
func (c *cluster) replace(n *node) {
	vacant := func(r *proto.DescribeClusterResponse) bool {
		return n.in(r).State == proto.NodeStateVacant
	}
	c.once(atRest, func() {
		c.losses++
		n.held = true
		n.kill()
		c.order(proto.ClusterActionReplace, n, func() {
			c.once(vacant, func() {
				n.files, n.rules, n.held, n.replaced = mem.New(), nil, false, true
			})
		})
	})
}

var damagedFolder = regexp.MustCompile(`(topics/\w+/\d+)/\S+: file header`)

// removeDamaged follows the manual's procedure for a replica that cannot be opened at startup.
func (c *cluster) removeDamaged(n *node, refusal slog.Record) {
	for a := range refusal.Attrs {
		if found := damagedFolder.FindStringSubmatch(a.Value.String()); found != nil {
			c.after(1e6, func() {
				n.kill()
				if err := n.files.Rename(found[1],
					strings.ReplaceAll(found[1], "/", "-")); err != nil {
					c.fail("move %s away: %v", found[1], err)
				}
			})
		}
	}
}

// allowCopy lowers a topic's durability, so that a replica that was set aside takes a copy. No
// checker is relaxed: the topic was below sync before, and its history is held to its lowest level.
func (c *cluster) allowCopy(t *clusterTopic) {
	c.admin.insist(&proto.AlterTopicRequest{TopicID: t.id,
		Set: []proto.TopicConfig{{Key: "durability", Value: "batch"}}},
		func(m proto.Message, _ *proto.Error) bool { return m != nil || t.deleted })
}
