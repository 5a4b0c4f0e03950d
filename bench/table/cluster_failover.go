package table

import (
	"context"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	failoverPartitions = 128

	// failoverPause is the time between two messages to a partition. An outage may be
	// underestimated by this much.
	failoverPause = 5 * time.Millisecond

	// transfersPerRun is how many partitions get another leader; the longest wait counts.
	transfersPerRun = 10
)

// measureFailover fails the controller, which is the worst case because it also leads a third of
// the partitions. To the other nodes, a frozen process looks like a network partition.
func measureFailover(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	topic, admin := t.newTopic(), c.client.Admin()
	canary, err := sdk.StartCanary(ctx, c.client, pulsemq.TopicSpec{Name: topic,
		Partitions: failoverPartitions, Replicas: clusterNodes}, failoverPause)
	if err != nil {
		return err
	}
	defer canary.Stop()
	start := func(n *process.Node) error { return c.Start(n) }
	transfer := func(n *process.Node) (err error) {
		for partition := range uint32(transfersPerRun) {
			err = errors.Join(err, sdk.Transfer(ctx, admin, topic, partition, uint32(n.ID)),
				sdk.Transfer(ctx, admin, topic, partition, uint32(n.ID%clusterNodes+1)))
		}
		return err
	}
	for _, fault := range []struct {
		figure     string
		begin, end func(*process.Node) error
	}{
		{figureKill, (*process.Node).Kill, start},
		{figureSilent, (*process.Node).Halt, (*process.Node).Resume},
		{figureTransfer, transfer, func(*process.Node) error { return nil }},
		{"SIGTERM", (*process.Node).Terminate, start},
	} {
		err := t.repeat(row, func() error {
			n, err := c.balanced(ctx)
			if err != nil {
				return err
			}
			outage, err := canary.Outage(ctx, func() error { return fault.begin(n) })
			row.Record(fault.figure, report.UnitMillis, report.Millis(outage))
			return errors.Join(err, fault.end(n))
		})
		if err != nil {
			return err
		}
	}
	_, err = canary.Verify(ctx)
	return err
}

// balanced gives each node its share of the leaders, and returns the controller.
func (c *cluster) balanced(ctx context.Context) (*process.Node, error) {
	admin := c.client.Admin()
	if _, err := sdk.Settled(ctx, admin); err != nil {
		return nil, err
	}
	if _, err := admin.AlterCluster(ctx, pulsemq.Balance()); err != nil {
		return nil, err
	}
	controller, err := sdk.Settled(ctx, admin)
	if err != nil {
		return nil, err
	}
	return c.Nodes[controller-1], nil
}
