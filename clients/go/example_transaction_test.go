package pulsemq_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A worker acknowledges a job and publishes its result in one transaction.
func ExampleClient_Transact() {
	ctx := begin("bills", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "purchases"}); err != nil {
		log.Fatal(err)
	}
	fill(ctx, client, "purchases", "order 17")
	worker, err := client.NewQueueConsumer("purchases", pulsemq.QueueTopics("purchases"))
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	bill := func(order []byte) []byte {
		stop() // a real worker keeps running
		return fmt.Appendf(nil, "invoice for %s", order)
	}

	err = worker.Handle(running, func(ctx context.Context, job *pulsemq.QueueMessage) error {
		return client.Transact(ctx, func(tx *pulsemq.Tx) error {
			tx.Ack(job)
			tx.Send(&pulsemq.Message{Topic: "bills", Value: bill(job.Value)})
			return nil
		})
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	printFirst(ctx, client, "bills")
	// Output: invoice for order 17
}

// A consumer group transforms records. Their results and the group's offset commit together.
func ExampleClient_Transact_consumerGroup() {
	ctx := begin("shouts", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "whispers"}); err != nil {
		log.Fatal(err)
	}
	fill(ctx, client, "whispers", "hello")
	group, err := client.NewGroupConsumer("shouters", pulsemq.GroupTopics("whispers"))
	if err != nil {
		log.Fatal(err)
	}

	records, err := group.Poll(ctx)
	if err != nil {
		log.Fatal(err)
	}
	err = client.Transact(ctx, func(tx *pulsemq.Tx) error {
		for _, r := range records {
			tx.AckRecord(group, &r)
			tx.Send(&pulsemq.Message{Topic: "shouts", Key: r.Key, Value: bytes.ToUpper(r.Value)})
		}
		return nil
	})
	if err != nil {
		log.Fatal(err) // a real consumer logs the error and polls again
	}
	printFirst(ctx, client, "shouts")
	// Output: HELLO
}

// printFirst prints a topic's first message.
func printFirst(ctx context.Context, client *pulsemq.Client, topic string) {
	consumer, err := client.NewConsumer()
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()); err != nil {
		log.Fatal(err)
	}
	records, err := consumer.Poll(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", records[0].Value)
}
