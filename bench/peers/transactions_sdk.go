package main

import (
	"context"
	"errors"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// runNative times plain sends through the Go SDK. It then takes those messages as jobs, and times a
// transaction for each that acknowledges the job and sends one message.
func runNative(ctx context.Context, address string, count int, record recordMedian) error {
	const input, output = "go-input", "go-output"
	ctx, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(count)*100*time.Millisecond)
	defer cancel()
	c, err := pulsemq.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, topic := range []string{input, output} {
		_, err := c.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: topic, Partitions: 1})
		if err != nil && !errors.Is(err, pulsemq.ErrTopicExists) {
			return err
		}
	}
	producer, err := c.NewProducer()
	if err != nil {
		return err
	}
	value := make([]byte, 256)
	median, err := medianTime(count, func() error {
		_, err := producer.Send(ctx, &pulsemq.Message{Topic: input, Value: value})
		return err
	})
	if err := errors.Join(err, producer.Close(ctx)); err != nil {
		return err
	}
	record("Go SDK", plainSend, median)

	jobs, err := c.NewQueueConsumer("workers", pulsemq.QueueTopics(input))
	if err != nil {
		return err
	}
	median, err = medianTime(count, func() error {
		job, err := jobs.Poll(ctx)
		if err != nil {
			return err
		}
		return c.Transact(ctx, func(tx *pulsemq.Tx) error {
			return errors.Join(tx.Ack(job), tx.Send(&pulsemq.Message{Topic: output, Value: value}))
		})
	})
	if err := errors.Join(err, jobs.Close(ctx)); err != nil {
		return err
	}
	record("Go SDK", "transaction with a job", median)
	return nil
}

// nativeWarmup is the number of untimed operations. A new worker leases its first jobs one at a time,
// each with an fsync, and only then starts to prefetch.
const nativeWarmup = 200

// medianTime warms an operation up, and then times count calls, back to back.
func medianTime(count int, operation func() error) (time.Duration, error) {
	took := make([]time.Duration, nativeWarmup+count)
	for i := range took {
		start := time.Now()
		if err := operation(); err != nil {
			return 0, err
		}
		took[i] = time.Since(start)
	}
	took = took[nativeWarmup:]
	slices.Sort(took)
	return took[count/2], nil
}
