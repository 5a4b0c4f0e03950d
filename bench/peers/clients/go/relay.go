package main

import (
	"bufio"
	"context"
	"fmt"
	"os"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// sdkRelay sends a message for each key on its input, and prints the keys that are acknowledged and delivered.
func sdkRelay(ctx context.Context, brokers, topic string, _ int, value []byte) {
	client := must(pulsemq.Connect(ctx, brokers))
	group := must(client.NewGroupConsumer(topic+"-readers", pulsemq.GroupTopics(topic)))
	go func() {
		check(group.Handle(ctx, func(_ context.Context, record *pulsemq.Record) error {
			fmt.Println("stream", string(record.Key))
			return nil
		}))
	}()
	worker := must(client.NewQueueConsumer(topic+"-workers", pulsemq.QueueTopics(topic)))
	go func() {
		check(worker.Handle(ctx, func(_ context.Context, job *pulsemq.QueueMessage) error {
			fmt.Println("queue", string(job.Key))
			return nil
		}))
	}()
	producer := must(client.NewProducer())
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); {
		key := keys.Text()
		go func() {
			must(producer.Send(ctx, &pulsemq.Message{Topic: topic, Key: []byte(key), Value: value}))
			fmt.Println("acked", key)
		}()
	}
}
