package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The first node has no seeds, and none of its peers is up to recognize it.
func TestAGrownClustersFirstNodeWaitsAfterLosingItsDisk(t *testing.T) {
	c := processtest.NewCluster(t, 1, "replication.factor=3")
	first, ctx := c.Nodes[0], processtest.Context(t)
	first.Standalone = true
	first.Start()
	c.Ctl.Run("topic create events --partitions 1")
	processtest.Must(t, processtest.ProduceNumbered(ctx, c.Connect(), "events", 0, 10))
	first.Stop()
	first.Standalone = false
	first.Start()
	peers := []*processtest.Node{c.Add(), c.Add()}
	c.Start(peers...)
	c.Ctl.Run("cluster health --exit-when-healthy")
	c.Ctl.Run("topic alter events --replicas 3 --wait")
	c.Ctl.Run("cluster health --exit-when-healthy")
	for _, n := range c.Nodes {
		n.Crash()
	}

	processtest.Must(t, os.RemoveAll(first.Data))
	processtest.Must(t, c.Launch(first.Node))
	first.AwaitLog("cluster.seeds lists no other node")
	first.Stop()

	c.Start(peers...)
	c.AwaitDown(first)
	peers[0].Ctl.Run("cluster replace 1 --execute")
	first.Start()
	c.Ctl.Run("cluster health --exit-when-healthy")
	_, err := processtest.ReadNumbered(ctx, first.Connect(), "events", 0, 10)
	processtest.Must(t, err)
}

func moveToNewDisks(t *testing.T, c *processtest.Cluster) {
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		processtest.Must(t, os.Rename(n.Data, n.Data+".old"))
		processtest.Must(t, os.CopyFS(n.Data, os.DirFS(n.Data+".old")))
		processtest.Must(t, os.RemoveAll(n.Data+".old"))
	}
}

func TestClusterMovesToNewDisks(t *testing.T) {
	const copied = "this node runs on a copied data directory"
	c := processtest.StartCluster(t, 3, "broker.shards=2", "replication.factor=3")
	c.Ctl.Run("topic create events --partitions 1")
	var end int64
	produceAndRead := func() {
		t.Helper()
		client := c.Connect()
		processtest.Must(t, processtest.ProduceNumbered(processtest.Context(t), client, "events", end, end+10))
		end += 10
		_, err := processtest.ReadNumbered(processtest.Context(t), client, "events", 0, end)
		processtest.Must(t, err)
	}
	produceAndRead()

	// Two copies wait for the third node, and no longer than that.
	moveToNewDisks(t, c)
	two := c.Nodes[:2]
	for _, n := range two {
		processtest.Must(t, c.Launch(n.Node))
	}
	two[0].AwaitLog(copied)
	two[0].AwaitLog("waits up to 5 minutes for all of the metadata voters")
	c.Nodes[2].Start()
	for _, n := range two {
		processtest.Must(t, n.Ready(processtest.Patience))
	}
	produceAndRead()
	c.Ctl.Run("health")

	// If the third node never returns, they continue after the timeout.
	moveToNewDisks(t, c)
	for _, n := range two {
		n.Set("cluster.suspect-timeout=3s")
	}
	c.Start(two...)
	produceAndRead()

	two[0].AwaitLog("elections now trust")
	two[0].Stop()
	if two[0].Start(); strings.Contains(two[0].Logged(), copied) {
		t.Error("the directory still counts as a copy after the wait")
	}
}
