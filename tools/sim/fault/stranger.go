package fault

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// meetStrangers starts a second cluster whose node IDs overlap with this one's. One of its nodes then
// swaps addresses with n, so that each cluster dials the other, and another node restarts meanwhile.
// An empty node with another cluster.name has this cluster's nodes as its seeds.
//
// No node of either cluster may exit (afterEnd), and no stranger may join (sawStranger).
func (c *Injector) meetStrangers(n *world.Node) {
	foreign := []*world.Node{c.addStranger(1, ""), c.addStranger(2, "")}
	foreign[0].Seeds, foreign[1].Seeds = foreign, foreign
	c.addStranger(9, "staging").Seeds = c.Nodes[:c.Size]
	for _, s := range c.Strangers {
		s.Start()
	}
	c.Changes++
	c.Every(100e6, func() bool {
		if slices.ContainsFunc(foreign, func(s *world.Node) bool { return s.State != world.NodeUp }) {
			return true
		}
		c.Count(world.CountStrangers)
		squatter, other := world.Pick(c.World, foreign...), c.Other(n)
		ours, theirs := n.Address(), squatter.Address()
		c.moveTo(n, theirs)
		c.moveTo(squatter, ours)
		squatter.DownUntil = 0
		c.After(c.Between(0, 1e9), other.Kill)
		c.After(world.OutageMax+1e9, c.dismissStrangers)
		return false
	})
}

func (c *Injector) addStranger(id core.NodeID, clusterName string) *world.Node {
	s := &world.Node{World: c.World, ID: id, Files: mem.New()}
	s.Shards, s.MovedTo, s.ClusterName = 1, c.NewAddress(), clusterName
	c.Strangers = append(c.Strangers, s)
	return s
}

func (c *Injector) dismissStrangers() {
	for _, s := range c.Strangers {
		s.KeptDown = true
		s.Kill()
	}
	c.Changes--
}
