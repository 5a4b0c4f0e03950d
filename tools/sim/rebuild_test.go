package main

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestReplicaThatDoesNotFitIsReportedUntilThereIsRoom(t *testing.T) {
	for name, nodeLost := range map[string]bool{"a higher replication factor": false, "a lost node": true} {
		t.Run(name, func(t *testing.T) {
			c := client.NewCluster(world.New(1, 4))
			defer c.AbandonProcesses()
			defer c.ReplaceEntropy()()
			c.OnStart = append(c.OnStart, func(n *world.Node, _ *loop.StepOptions) { n.Config.Cluster.RebuildAfter = 2 * time.Second })
			c.Heal()
			c.StartNodes()
			c.Sleep(5e9)
			c.Create(&client.Topic{Name: "orders", Factor: 3, Partitions: make([]*client.History, 1)}, func() {})
			c.Await(world.HealTime, c.Changed)
			voters := c.NewestView().TopicByName("orders").Partitions[0].Voters
			spare := c.Nodes[slices.IndexFunc(c.Nodes, func(n *world.Node) bool { return !slices.Contains(voters, n.ID) })]
			total, free, _ := spare.Files.Space()
			spare.Files.SetCapacity((total - free) * 107 / 100)
			c.Plan.FullDisk = true
			c.Sleep(2e9)

			if lost := c.Nodes[voters[2]-1]; nodeLost {
				lost.KeptDown = true
				lost.Kill()
			} else {
				c.Admin.Retry(&proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: "orders", Factor: 4},
					func(m proto.Message, _ *proto.Error) bool { return m != nil })
			}
			c.Sleep(10e9)
			c.Once(func(*proto.DescribeClusterResponse) bool { return true }, func() {})
			if c.Await(world.HealTime, c.Changed); len(c.Described.Blocked) != 1 || client.AtRest(c.Described) {
				t.Errorf("want one blocked copy, got %+v", c.Described)
			}
			if c.Settled() == "" {
				t.Error("the metrics show no under-replicated partition")
			}

			c.Heal()
			c.Sleep(10e9)
			if c.Await(world.HealTime, c.Settled); c.Failed != nil ||
				!slices.Contains(c.NewestView().TopicByName("orders").Partitions[0].Voters, spare.ID) {
				t.Errorf("want a replica on %v once it has room: %v; %s", spare, c.Failed, c.Describe())
			}
		})
	}
}
