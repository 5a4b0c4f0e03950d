package table

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	// Compaction and a rebuild work on a log of this fraction of --fetch-size.
	maintenanceShare = 4

	compactionTopic       = "pulsebench-compaction"
	compactionRecordBytes = 1024
	compactionSegments    = 8

	// progressPoll is the time between two checks on the progress of compaction or a rebuild.
	progressPoll = 50 * time.Millisecond
)

// measureMixedCompaction measures the small producer while the broker compacts another topic.
func measureMixedCompaction(ctx context.Context, t *Table, row *report.Row) error {
	arguments := []string{"--set", "storage.compaction-interval=100ms"}
	return t.repeat(row, func() error {
		return t.withClient(ctx, arguments, func(broker *host.Server, client *pulsemq.Client) error {
			if err := fillForCompaction(ctx, client, t.FetchBytes/maintenanceShare); err != nil {
				return fmt.Errorf("fill the log: %w", err)
			}
			return t.mixed(ctx, row, runSpec{server: broker, args: smallArgs},
				background{run: func(ctx context.Context) error {
					return compact(ctx, client.Admin())
				}})
		})
	})
}

// fillForCompaction fills one partition with random keys. About a third of the records are
// replaced, so compaction has to rewrite every segment.
func fillForCompaction(ctx context.Context, client *pulsemq.Client, bytes int64) error {
	const segmentBytesMin = 2 << 20 // above the largest batch
	segment := max(bytes/compactionSegments, segmentBytesMin)
	records := int(compactionSegments * segment / compactionRecordBytes)
	return createAndSend(ctx, client, pulsemq.TopicSpec{Name: compactionTopic, Partitions: 1,
		Config: map[string]string{"segment.bytes": number(segment)}}, records, randomKeys(records, compactionRecordBytes))
}

// compact turns on compaction, and waits until the log has shrunk by 2%. The log starts to shrink
// only after a pass has rewritten all its segments. The final size is unpredictable, because a pass
// skips the newest segments. The metrics are no help here, because they can be a second old.
func compact(ctx context.Context, admin *pulsemq.Admin) error {
	before, err := admin.AwaitLeaders(ctx, compactionTopic)
	if err != nil {
		return err
	}
	change := pulsemq.TopicChange{Set: map[string]string{"cleanup.policy": "compact"}, AllowDataLoss: true}
	if _, err := admin.AlterTopic(ctx, compactionTopic, change); err != nil {
		return err
	}
	for ; ; time.Sleep(progressPoll) {
		now, err := admin.AwaitLeaders(ctx, compactionTopic)
		if err != nil {
			return fmt.Errorf("wait for compaction: %w", err)
		}
		if now.Partitions[0].SizeBytes < before.Partitions[0].SizeBytes/50*49 {
			return nil
		}
	}
}

// measureMixedRebuild measures the small producer, with three replicas, while another topic grows
// from two replicas to three.
func measureMixedRebuild(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
	admin := c.client.Admin()
	return t.repeat(row, func() error {
		topic := t.newTopic()
		if err := t.fill(ctx, c.server(0), topic, 1, t.FetchBytes/maintenanceShare, "--replicas=2"); err != nil {
			return err
		}
		small := runSpec{server: c.server(0), args: with(smallArgs, "--replicas=3")}
		err := t.mixed(ctx, row, small, rebuild(admin, topic))
		if err == nil {
			_, err = sdk.Settled(ctx, admin)
		}
		return errors.Join(err, t.deleteTopic(ctx, c.server(0), topic))
	})
}

// rebuild adds a third replica to a topic's only partition. It covers only the time in which the
// new replica lags, because the cluster is idle while the controller adds and promotes it.
func rebuild(admin *pulsemq.Admin, topic string) background {
	lags := func(p *pulsemq.PartitionReplicas) bool {
		return slices.ContainsFunc(p.Followers, func(f pulsemq.Follower) bool {
			return f.LagRecords > 0
		})
	}
	await := func(ctx context.Context, reached func(*pulsemq.PartitionReplicas) bool) error {
		for ; ; time.Sleep(progressPoll) {
			partitions, err := admin.DescribeReplicas(ctx)
			if err != nil {
				return fmt.Errorf("wait for the rebuild: %w", err)
			}
			if slices.ContainsFunc(partitions, func(p pulsemq.PartitionReplicas) bool {
				return p.Topic == topic && len(p.Followers) == clusterNodes-1 && reached(&p)
			}) {
				return nil
			}
		}
	}
	return background{
		begin: func(ctx context.Context) error {
			if _, err := admin.AlterCluster(ctx, pulsemq.SetReplicas(topic, clusterNodes)); err != nil {
				return err
			}
			return await(ctx, func(p *pulsemq.PartitionReplicas) bool {
				return lags(p) || len(p.InSync()) == clusterNodes
			})
		},
		run: func(ctx context.Context) error {
			return await(ctx, func(p *pulsemq.PartitionReplicas) bool { return !lags(p) })
		},
	}
}
