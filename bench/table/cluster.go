package table

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// clusterRowsName stands for all of clusterRows.
	clusterRowsName = "cluster"

	clusterNodes = 3

	// clusterAttempts is how often a row is started before a leader change counts as a failure.
	clusterAttempts = 3
)

// clusterRows returns the rows that run three nodes and the client on one machine and one disk.
func clusterRows() []Row {
	const singles = "256 B single-message requests, 64 connections x 32 in flight"
	rows := []Row{
		{Name: "cluster-batch",
			workload: "256 B x 1000 per batch, 128 partitions, `sync`, factor 3",
			measure:  replicationFactors(batchArgs, 128)},
		{Name: "cluster-single", workload: singles + ", 128 partitions, `sync`, factor 3",
			measure: replicationFactors(singleArgs, 128)},
		{Name: "cluster-wide", workload: singles + ", 1,000 partitions, `sync`, factor 3",
			measure: replicationFactors(singleArgs, 1000)},
		{Name: "cluster-one",
			workload: "1 in flight, 256 B, `sync`, factor 3, compared with a raw write+fdatasync",
			measure:  onCluster(measureClusterOne)},
		{Name: "cluster-clients",
			workload: "100 Go SDK producers and a group of 100 consumers, 10,000 messages a second, 100 partitions, factor 3",
			measure:  onCluster(measureManyClients)},
		{Name: "cluster-failover",
			workload: "Go SDK producer, 128 partitions, factor 3: longest wait for a message",
			measure:  onCluster(measureFailover)},
		{Name: "cluster-idle", workload: "10,000 idle partitions, factor 3",
			measure: onCluster(measureClusterIdle)},
		{Name: "cluster-rebuild", workload: smallProducer + "a replica rebuild, factor 3",
			measure: onCluster(measureMixedRebuild)},
		{Name: "cluster-threads", workload: singles + ", 4 shards and 4 reactors, factor 3",
			measure: withThreads(4, 4, onCluster(measureClusterThreads))},
		{Name: "cluster-replication", workload: "256 B x 100 per batch, 16 shards, factor 3",
			measure: withThreads(16, 1, onCluster(measureReplicationThreads))},
	}
	for i := range rows {
		rows[i].ownBroker = true
		if rows[i].Name != "cluster-failover" {
			rows[i].measure = withStableLeaders(rows[i].measure)
		}
	}
	return rows
}

// withStableLeaders returns a row that starts over if a leader change makes it fail. Raw connections
// don't follow a new leader, and a pause of the machine is enough to cause an election.
func withStableLeaders(measure measureFunc) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		for attempt, empty := 1, *row; ; attempt++ {
			err := measure(ctx, t, row)
			moved := errors.Is(err, proto.ErrNotLeader) || errors.Is(err, proto.ErrFencedLeaderEpoch)
			if !moved || attempt == clusterAttempts {
				return err
			}
			t.logf("%s: starting over, because a leader changed: %v", row.Name, err)
			*row = empty
			row.Notes = []string{"this row was measured again, because a leader changed unexpectedly"}
		}
	}
}

// cluster is the nodes of a row.
type cluster struct {
	*process.Cluster
	client *pulsemq.Client
}

// onCluster returns a row that runs on a new cluster. Threads are not pinned, because all nodes
// would pick the same CPUs.
func onCluster(measure func(context.Context, *Table, *cluster, *report.Row) error) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		dir, err := os.MkdirTemp(t.Dir, "pulsebench-cluster-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		c := &cluster{}
		c.Cluster, err = process.NewCluster(t.Program, dir, clusterNodes,
			slices.Concat([]string{"--set", "broker.pin-threads=false"}, t.BrokerArguments())...)
		if err != nil {
			return err
		}
		defer c.Destroy()
		if err := c.Start(); err != nil {
			return err
		}
		if c.client, err = pulsemq.Connect(ctx, c.Brokers()); err != nil {
			return err
		}
		defer c.client.Close()
		if _, err := sdk.Settled(ctx, c.client.Admin()); err != nil {
			return err
		}
		setRowCommand(row)
		return measure(ctx, t, c, row)
	}
}

// server returns a node as the bootstrap server of a run.
func (c *cluster) server(node int) *host.Server {
	return host.NodeServer(c.Nodes[node])
}

// servers returns all nodes.
func (c *cluster) servers() (all host.Nodes) {
	for i := range c.Nodes {
		all = append(all, c.server(i))
	}
	return all
}

// replicationFactors returns a row that alternates between a standalone broker, and one and three
// replicas on the same cluster.
func replicationFactors(args []string, partitions uint32) measureFunc {
	args = with(args, "--durability=sync", "--partitions="+number(int64(partitions)))
	return onCluster(func(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
		return t.withBroker(nil, func(single *host.Server) error {
			all, err := t.alternateTimed(ctx, row, runSpec{label: "on a standalone broker", server: single, args: args},
				c.spec(t, args, partitions, 1), c.spec(t, args, partitions, clusterNodes))
			if err != nil {
				return err
			}
			alone, one, three := all[0], all[1], all[2]
			three.add(row, "factor 3", recordRate)
			three.addRatio(row, figureFactor, one)
			one.add(row, "factor 1 on the same nodes", recordRate)
			alone.add(row, "one broker without a cluster", recordRate)
			three.addLatencies(row)
			brokerCPU(row, three)
			return nil
		})
	})
}

// spec returns a run on a new topic whose leaders have all opened their epochs.
func (c *cluster) spec(t *Table, args []string, partitions uint32, replicas uint16) runSpec {
	around := func(ctx context.Context, s runSpec) (*report.Result, error) {
		topic := pulsemq.TopicSpec{Name: t.newTopic(), Partitions: partitions, Replicas: replicas}
		if _, err := c.client.Admin().CreateTopic(ctx, topic); err != nil {
			return nil, err
		}
		if _, err := sdk.Settled(ctx, c.client.Admin()); err != nil {
			return nil, err
		}
		s.args = with(s.args, "--topic="+topic.Name)
		result, err := t.measure(ctx, s)
		if err == nil {
			_, err = c.client.Admin().DeleteTopic(ctx, topic.Name)
		}
		return result, err
	}
	return runSpec{label: fmt.Sprint("with replication factor ", replicas), server: c.server(0), nodes: c.servers(),
		args: args, around: around}
}

func measureClusterOne(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	return t.againstRaw(ctx, row, c.servers(), with(oneArgs, "--replicas=3"))
}

// measureManyClients measures end-to-end latency with a connection from each client to each node.
func measureManyClients(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	const clients = 100
	args := []string{"e2e", "--sdk", "--record-size=256", "--rate=10000", "--group=pulsebench",
		fmt.Sprint("--producers=", clients), fmt.Sprint("--consumers=", clients)}
	all, err := t.alternateTimed(ctx, row, c.spec(t, args, clients, clusterNodes))
	if err != nil {
		return err
	}
	all[0].add(row, figureQueue, recordRate)
	all[0].addLatencies(row)
	all[0].addCores(row)
	all[0].addMemory(row)
	brokerCPU(row, all[0])
	return nil
}

// measureClusterIdle measures one node per run, in rotation.
func measureClusterIdle(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	row.Workload = fmt.Sprintf("%d idle partitions, each with a record, replication factor 3; results are per node",
		t.IdlePartitions)
	if err := t.createIdle(ctx, c.server(0)); err != nil {
		return err
	}
	if _, err := sdk.Settled(ctx, c.client.Admin()); err != nil {
		return err
	}
	c.client.Close()
	return t.repeat(row, func() error {
		return t.watchIdle(ctx, c.server((nextRun(row)-1)%clusterNodes), row)
	})
}
