package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func (l *load) writeStreams(ctx context.Context, n int) error {
	messages := []*pulsemq.Message{{Topic: "tiered", Value: payload(64 << 10)}}
	for i := range 40 {
		messages = append(messages, &pulsemq.Message{Topic: "events", Key: fmt.Append(nil, n, i), Value: payload(200)})
	}
	return l.send(ctx, messages)
}

// writeTable adds a generation of keys, and deletes the old generations.
func (l *load) writeTable(ctx context.Context, n int) error {
	const keys, generations = 20, 10
	var messages []*pulsemq.Message
	for i := range keys {
		messages = append(messages, &pulsemq.Message{Topic: "table", Key: fmt.Append(nil, n, i), Value: payload(500)})
		for old := l.oldest; old < n-generations; old++ {
			messages = append(messages, &pulsemq.Message{Topic: "table", Key: fmt.Append(nil, old, i)})
		}
	}
	err := l.send(ctx, messages)
	if err == nil {
		l.oldest = max(0, n-generations)
	}
	return err
}

func sendToTwoTopics(tx *pulsemq.Tx) error {
	return errors.Join(tx.Send(&pulsemq.Message{Topic: "events", Value: payload(200)}),
		tx.Send(&pulsemq.Message{Topic: "tiered", Value: payload(200)}))
}

var errAbort = errors.New("aborted on purpose")

// transact writes to two topics, and aborts every eighth transaction.
func (l *load) transact(ctx context.Context, n int) error {
	err := l.source.Transact(ctx, func(tx *pulsemq.Tx) error {
		err := sendToTwoTopics(tx)
		if err == nil && n%8 == 0 { // only a full batch reaches the broker before the transaction ends
			large := &pulsemq.Message{Topic: "tiered", Value: payload(130 << 10)}
			return cmp.Or(tx.Send(large), tx.Send(large), errAbort)
		}
		return err
	})
	if errors.Is(err, errAbort) {
		return nil
	}
	return err
}

func (l *load) consume(ctx context.Context) error {
	consumer, err := l.source.NewGroupConsumer("readers", pulsemq.GroupTopics("events", "table"),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest)))
	if err != nil {
		return err
	}
	defer consumer.Close(ctx)
	for {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return err
		}
		l.count("messages consumed", len(records))
		consumer.AckBatch(records)
	}
}

// readTiered reads the oldest messages, which are usually only in the bucket.
func (l *load) readTiered(ctx context.Context, _ int) error {
	consumer, err := l.source.NewConsumer()
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, "tiered", pulsemq.StartEarliest()); err != nil {
		return err
	}
	_, err = consumer.Poll(ctx)
	return err
}
