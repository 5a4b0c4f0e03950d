package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Two of three nodes return from an outage, so no majority of the clocks agrees.
func TestClockThatJumpedAheadDoesNotLeadAfterAFullRestart(t *testing.T) {
	withHealthyCluster(t, 3, func(c *client.Cluster) {
		c.Create(&client.Topic{Name: "orders", Factor: 3, Partitions: make([]*client.History, 6)}, func() {})
		c.Await(world.HealTime, c.Changed)
		c.Sleep(5e9)
		c.Nodes[0].Date, c.Nodes[2].KeptDown = 3650*int64(core.Day), true
		for _, n := range c.Nodes {
			n.Kill()
		}
		c.Await(world.HealTime, c.AllServe)
		c.Sleep(10e9)
		for _, p := range c.NewestView().TopicByName("orders").Partitions {
			if p.Leader != 2 {
				t.Fatalf("want all leaders on node 2, whose clock is right: %s", c.Describe())
			}
		}
	})
}
