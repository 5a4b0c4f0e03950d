package table

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	figureOrdered = "of the unordered rate"

	queueKeys = 100_000
)

// measureQueueOrder repeatedly drains a log with one group, both unordered and ordered by key.
func measureQueueOrder(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	client, err := link.Connect(ctx, broker.Address)
	if err != nil {
		return err
	}
	defer client.Close()
	records := t.FetchBytes / fetchRecordBytes / queueFillShare
	if err := fillWithKeys(ctx, client, records); err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	catchUp := append(with([]string{"consume"}, queueArgs...), "--topic="+queueTopic)
	row.Commands = append(row.Commands, commandLine(catchUp))
	rates, shares := map[string][]float64{}, []float64(nil)
	for i := range t.Runs {
		for _, order := range []string{"none", "key"} {
			change := pulsemq.QueueChange{Set: map[string]string{"order": order}}
			if err := client.Admin().AlterQueue(ctx, queueGroup, change); err != nil {
				return err
			}
			result, err := t.measure(ctx, runSpec{server: broker, args: catchUp, keep: true})
			if err != nil {
				return err
			}
			rates[order] = append(rates[order], result.RecordsPerSecond)
		}
		shares = append(shares, rates["key"][i]/rates["none"][i])
		t.progress(row, i, "%.0f messages/s by key, %.0f unordered", rates["key"][i],
			rates["none"][i])
	}
	row.Add("ordered by key", report.UnitRecords, rates["key"], nil)
	row.Add("unordered", report.UnitRecords, rates["none"], nil)
	row.Add(figureOrdered, report.UnitShare, shares, thresholdOf(row.Name, figureOrdered))
	row.Notes = append(row.Notes,
		fmt.Sprintf("a log of %d records; the group alternates between order=none and order=key",
			records))
	return errors.Join(t.deleteTopic(ctx, broker, queueTopic), broker.Stop())
}

// fillWithKeys uses random keys. With round-robin keys, no record would have to wait for another.
func fillWithKeys(ctx context.Context, client *pulsemq.Client, records int64) error {
	_, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: queueTopic,
		Partitions: queuePartitions, Config: map[string]string{"durability": "sync"}})
	if err != nil {
		return err
	}
	producer, err := client.NewProducer(pulsemq.ProducerBatchRecords(queueBatchRecords))
	if err != nil {
		return err
	}
	random, value := rand.New(rand.NewPCG(1, 1)), make([]byte, fetchRecordBytes)
	for ; records > 0 && err == nil; records-- {
		err = producer.SendAsync(ctx, &pulsemq.Message{Topic: queueTopic, Value: value,
			Key: fmt.Append(nil, "key-", random.IntN(queueKeys))}, nil)
	}
	return errors.Join(err, producer.Close(ctx))
}
