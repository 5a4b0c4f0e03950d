// Shop sells one hat through a broker.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func main() {
	ctx := context.Background()
	client, err := pulsemq.Connect(ctx, os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	producer, err := client.NewProducer()
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close(ctx)
	if _, err := producer.Send(ctx, &pulsemq.Message{Topic: "sales",
		Value: []byte("a hat")}); err != nil {
		log.Fatal(err)
	}
	consumer, err := client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, "sales", pulsemq.StartEarliest()); err != nil {
		log.Fatal(err)
	}
	for record, err := range consumer.Records(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("sold: %s\n", record.Value)
	}
}
