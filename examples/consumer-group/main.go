// This program reads the topic "orders" in the consumer group "shipping" until it has caught up.
package main

import (
	"context"
	"fmt"
	"log"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func main() {
	ctx := context.Background()
	client, err := pulsemq.Connect(ctx, "mq://127.0.0.1:9090")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// A long-running service would omit ConsumerStopAtEnd and cancel ctx on SIGTERM.
	consumer, err := client.NewGroupConsumer("shipping", pulsemq.GroupTopics("orders"),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd()))
	if err != nil {
		log.Fatal(err)
	}
	for record, err := range consumer.Records(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("shipping %s to %s\n", record.Value, record.Key)
	}
	if err := consumer.Close(ctx); err != nil { // Close commits and leaves the group.
		log.Fatal(err)
	}
}
