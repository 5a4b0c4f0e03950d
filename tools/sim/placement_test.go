package main

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestTopicsThatAreCreatedAtOnceAreSpreadOverTheNodes(t *testing.T) {
	for _, replicas := range []uint16{1, 3} {
		withHealthyCluster(t, 3, func(c *client.Cluster) {
			c.Sleep(5e9)
			c.Until(c.Clock.Elapsed+world.HealTime, func() bool { return c.Admin.ConnTo(c.Nodes[1]) != nil })
			for i := range 6 {
				c.Admin.ConnTo(c.Nodes[1]).Request(&proto.CreateTopicRequest{Name: fmt.Sprint("orders", i), Partitions: 1,
					Replicas: replicas}, func(proto.Message, *proto.Error) {})
			}
			c.Sleep(2e9)
			for _, b := range c.NewestView().Brokers() {
				if b.Leaders != 2 {
					t.Fatalf("want two leaders on each node: %s", c.Describe())
				}
			}
		})
	}
}
