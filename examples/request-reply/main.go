// This program runs a price service and sends it one request.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func lookUp(_ context.Context, request *pulsemq.Record) ([]byte, error) {
	return fmt.Appendf(nil, "a %s costs $40", request.Value), nil
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := pulsemq.Connect(ctx, "mq://127.0.0.1:9090")
	check(err)
	defer client.Close()

	// The service. It replies only to the topics that are listed in Responder.
	producer, err := client.NewProducer()
	check(err)
	service, err := client.NewQueueConsumer("pricing", pulsemq.QueueTopics("prices"))
	check(err)
	go service.Handle(ctx, producer.Responder(lookUp, "prices.replies"))

	// The caller. The context's deadline is the request's timeout.
	requester, err := client.NewRequester(ctx, "prices.replies")
	check(err)
	reply, err := requester.Request(ctx, &pulsemq.Message{Topic: "prices", Value: []byte("chair")})
	check(err)
	fmt.Printf("%s\n", reply.Value)
	check(service.Close(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
