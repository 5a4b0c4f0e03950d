package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	clusterNodes = 3

	// The first node of make cluster has a broker's usual ports, each next one those portStep
	// above.
	portClients, portPeers, portKafka, portAdmin = 9090, 9091, 9092, 9080
	portStep                                     = 100

	// restartAfter is how long a node that has ended stays away: time to look at the others.
	restartAfter = 20 * time.Second

	// steadyFor is how long the demo writes before and after the kill.
	steadyFor = time.Second
)

// sharing are the settings of nodes that share one machine.
var sharing = []string{"--set", "broker.pin-threads=false", "--set", "broker.shards=1",
	"--set", "broker.reactors=1", "--set", "memory.limit=1GiB",
	"--set", "storage.journal-size=64MiB", "--set", "storage.journal-file-size=16MiB"}

// localCluster lays out three nodes on the usual ports.
func localCluster(bin, dir string) (*process.Cluster, error) {
	c, err := process.NewCluster(filepath.Join(bin, "pulsemq"), dir, clusterNodes, sharing...)
	if err != nil {
		return nil, err
	}
	for i, n := range c.Nodes {
		at := func(port int) string { return fmt.Sprint("127.0.0.1:", port+i*portStep) }
		n.Clients, n.Peers, n.Operators = at(portClients), at(portPeers), at(portAdmin)
		n.Arguments = append(n.Arguments, "--set", fmt.Sprint("kafka.port=", portKafka+i*portStep))
	}
	return c, nil
}

// serveCluster runs a cluster until ctx ends, and starts nodes again that end before.
func serveCluster(ctx context.Context, out io.Writer, bin string, c *process.Cluster) error {
	defer c.Destroy()
	if err := c.Start(); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		fmt.Fprintf(out, "node %d: clients %s, admin http://%s, PID %d, log %s\n", n.ID,
			n.Clients, n.Admin, n.PID(), n.Log)
	}
	fmt.Fprintf(out, `
Try this in another terminal:
  export PULSECTL_BROKERS=%[1]s
  %[2]s topic create orders --partitions 6
  seq 1000 | %[2]s produce orders
  kill -9 %[3]d    # node 1; it restarts after %[4]v
  %[2]s consume orders | wc -l
  %[2]s cluster partitions
  %[2]s cluster health --exit-when-healthy
Press Ctrl-C to stop the nodes. Their data is kept.
`, c.Brokers(), filepath.Join(bin, "pulsectl"), c.Nodes[0].PID(), restartAfter)
	failures := make([]error, len(c.Nodes))
	var all sync.WaitGroup
	for i, n := range c.Nodes {
		all.Go(func() { failures[i] = supervise(ctx, out, c, n) })
	}
	all.Wait()
	return errors.Join(failures...)
}

func supervise(ctx context.Context, out io.Writer, c *process.Cluster, n *process.Node) error {
	for {
		select {
		case <-ctx.Done():
			return n.Terminate()
		case <-n.Exited():
			fmt.Fprintf(out, "node %d exited\n", n.ID)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(restartAfter):
		}
		if err := c.Launch(n); err != nil {
			return err
		}
		fmt.Fprintf(out, "node %d restarted with PID %d\n", n.ID, n.PID())
	}
}

// demoFailover kills a leader under a producer, and cleans up whatever happens.
func demoFailover(ctx context.Context, out io.Writer, bin string) (err error) {
	dir, err := os.MkdirTemp("", "pulsemq-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := process.NewCluster(filepath.Join(bin, "pulsemq"), dir, clusterNodes, sharing...)
	if err != nil {
		return err
	}
	defer c.Destroy()
	if err := c.Start(); err != nil {
		return err
	}
	client, err := pulsemq.Connect(ctx, c.Brokers())
	if err != nil {
		return err
	}
	defer client.Close()
	controller, err := sdk.Settled(ctx, client.Admin())
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Started a three-node cluster at %s.\n", c.Brokers())
	canary, err := sdk.StartCanary(ctx, client,
		pulsemq.TopicSpec{Name: "demo", Partitions: partitions, Replicas: clusterNodes}, 0)
	if err != nil {
		return err
	}
	defer canary.Stop()
	fmt.Fprintf(out,
		"Producing to %d partitions. A message is acknowledged once two nodes have fsynced it.\n",
		partitions)
	time.Sleep(steadyFor)
	fmt.Fprintf(out,
		"Running kill -9 on node %d, which is the controller and a partition leader.\n",
		controller)
	outage, err := canary.Outage(ctx, c.Nodes[controller-1].Kill)
	if err != nil {
		return err
	}
	time.Sleep(steadyFor)
	messages, err := canary.Verify(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, `
Writes to its partitions paused for %d ms, and then the producer failed over automatically.
All %d acknowledged messages were read back once and in order: nothing was lost.

Next steps:
  make cluster                  start a three-node cluster to experiment with
  docs/operations/cluster.md    learn how to run a cluster
`, outage.Milliseconds(), messages)
	return nil
}
