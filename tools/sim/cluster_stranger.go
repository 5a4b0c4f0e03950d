package main

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// meetStrangers starts a second cluster whose node IDs overlap with this one's. One of its nodes then
// swaps addresses with n, so that each cluster dials the other, and another node restarts meanwhile.
// An empty node with another cluster.name has this cluster's nodes as its seeds.
//
// No node of either cluster may exit (afterEnd), and no stranger may join (sawStranger).
func (c *cluster) meetStrangers(n *node) {
	foreign := []*node{c.addStranger(1, ""), c.addStranger(2, "")}
	foreign[0].seeds, foreign[1].seeds = foreign, foreign
	c.addStranger(9, "staging").seeds = c.nodes[:c.size]
	for _, s := range c.strangers {
		s.start()
	}
	c.changes++
	c.every(100e6, func() bool {
		if slices.ContainsFunc(foreign, func(s *node) bool { return s.state != nodeUp }) {
			return true
		}
		c.faults.injected.strangers++
		squatter, other := pick(c.world, foreign...), c.other(n)
		ours, theirs := n.address(), squatter.address()
		c.moveTo(n, theirs)
		c.moveTo(squatter, ours)
		squatter.downUntil = 0
		c.after(c.between(0, 1e9), other.kill)
		c.after(outageMax+1e9, c.dismissStrangers)
		return false
	})
}

func (c *cluster) addStranger(id core.NodeID, clusterName string) *node {
	s := &node{world: c.world, id: id, files: mem.New()}
	s.shards, s.movedTo, s.clusterName = 1, c.newAddress(), clusterName
	c.strangers = append(c.strangers, s)
	return s
}

func (c *cluster) dismissStrangers() {
	for _, s := range c.strangers {
		s.held = true
		s.kill()
	}
	c.changes--
}

// sawStranger checks that a stranger has not received this cluster's metadata.
func (c *cluster) sawStranger(s *node, view core.View) {
	if slices.ContainsFunc(c.nodes, func(n *node) bool {
		return n.view != nil && len(n.view.Brokers()) > 0 && n.view.ClusterID() == view.ClusterID()
	}) {
		c.fail("the stranger at %s has joined the cluster", s.address())
	}
}
