package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/bench/host"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// fill produces bytes of records to a topic that it keeps. The arguments describe the topic and the batches.
func (t *Table) fill(ctx context.Context, broker *host.Server, topic string, partitions int, bytes int64,
	more ...string) error {
	_, err := t.measure(ctx, runSpec{server: broker, keep: true, args: append([]string{"produce", "--topic=" + topic,
		fmt.Sprint("--partitions=", partitions), fmt.Sprint("--record-size=", fetchRecordBytes),
		"--records=" + number(bytes/fetchRecordBytes)}, more...)})
	if err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	return nil
}

// createAndSend creates a topic, and sends messages to it through the Go SDK.
func createAndSend(ctx context.Context, client *pulsemq.Client, topic pulsemq.TopicSpec, count int,
	message func(i int) *pulsemq.Message, options ...pulsemq.ProducerOption) error {
	if _, err := client.Admin().CreateTopic(ctx, topic); err != nil {
		return err
	}
	return send(ctx, client, topic.Name, count, message, options...)
}

// send sends messages to a topic, and waits until all are acknowledged. A nil message ends it early.
func send(ctx context.Context, client *pulsemq.Client, topic string, count int,
	message func(i int) *pulsemq.Message, options ...pulsemq.ProducerOption) error {
	producer, err := client.NewProducer(options...)
	if err != nil {
		return err
	}
	sending, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	done := func(_ pulsemq.Result, err error) {
		if err != nil {
			fail(err)
		}
	}
	for i := 0; i < count && err == nil; i++ {
		m := message(i)
		if m == nil {
			break
		}
		m.Topic = topic
		err = producer.SendAsync(sending, m, done)
	}
	err = errors.Join(err, producer.Close(ctx))
	return cmp.Or(context.Cause(sending), err)
}

// randomKeys returns messages with seeded random keys.
func randomKeys(keys, valueBytes int) func(int) *pulsemq.Message {
	random, value := rand.New(rand.NewPCG(1, 1)), make([]byte, valueBytes)
	return func(int) *pulsemq.Message {
		return &pulsemq.Message{Key: fmt.Append(nil, "key-", random.IntN(keys)), Value: value}
	}
}

// concurrently calls do for each number below count on a number of goroutines, and stops at the first error.
func concurrently(ctx context.Context, workers, count int, do func(i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var running sync.WaitGroup
	var next atomic.Int64
	for range workers {
		running.Go(func() {
			for i := int(next.Add(1)); i <= count && ctx.Err() == nil; i = int(next.Add(1)) {
				if err := do(i - 1); err != nil {
					fail(err)
				}
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}
