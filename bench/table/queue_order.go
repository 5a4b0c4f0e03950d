package table

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	figureOrdered = "of the unordered rate"

	queueKeys = 100_000
)

// measureQueueOrder repeatedly drains a log with one group, both unordered and ordered by key.
func measureQueueOrder(ctx context.Context, t *Table, row *report.Row) error {
	return t.withClient(ctx, nil, func(broker *host.Server, client *pulsemq.Client) error {
		// The keys are random. With round-robin keys, no record would have to wait for another.
		records := int(t.FetchBytes / fetchRecordBytes / queueFillShare)
		topic := pulsemq.TopicSpec{Name: queueTopic, Partitions: queuePartitions,
			Config: map[string]string{"durability": "sync"}}
		if err := createAndSend(ctx, client, topic, records, randomKeys(queueKeys, fetchRecordBytes),
			pulsemq.ProducerBatchRecords(queueBatchRecords)); err != nil {
			return fmt.Errorf("fill the log: %w", err)
		}
		addCommand(row, catchUpArgs)
		ordered := func(order string) runSpec {
			return runSpec{label: "with order=" + order, server: broker, args: catchUpArgs, keep: true,
				around: func(ctx context.Context, s runSpec) (*report.Result, error) {
					change := pulsemq.QueueChange{Set: map[string]string{"order": order}, AllowDataLoss: true}
					if err := client.Admin().AlterQueue(ctx, queueGroup, change); err != nil {
						return nil, err
					}
					return t.measure(ctx, s)
				}}
		}
		all, err := t.alternate(ctx, row, ordered("none"), ordered("key"))
		if err != nil {
			return err
		}
		all[1].add(row, "ordered by key", recordRate)
		all[0].add(row, "unordered", recordRate)
		all[1].addRatio(row, figureOrdered, all[0])
		row.Notes = append(row.Notes,
			fmt.Sprintf("a log of %d records; the group alternates between order=none and order=key", records))
		return t.deleteTopic(ctx, broker, queueTopic)
	})
}
