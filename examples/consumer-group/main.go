// This program reads the topic "orders" in the consumer group "shipping" until it has caught up.
package main

import (
	"context"
	"errors"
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

	// A long-running service would omit ConsumerStopAtEnd and close the consumer on SIGTERM.
	consumer, err := client.NewGroupConsumer("shipping", pulsemq.GroupTopics("orders"),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd()))
	if err != nil {
		log.Fatal(err)
	}
	err = consumer.Handle(ctx, func(ctx context.Context, record *pulsemq.Record) error {
		fmt.Printf("shipping %s to %s\n", record.Value, record.Key)
		return nil // An error would end Handle, and the message would be redelivered.
	})
	if err := errors.Join(err, consumer.Close(ctx)); err != nil { // Close commits and leaves the group.
		log.Fatal(err)
	}
}
