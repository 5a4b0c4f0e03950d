package main

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// sdkWarm prints the time to send count messages without keys, after as many for warmup.
func sdkWarm(ctx context.Context, brokers, topic string, count int, value []byte) {
	client := must(pulsemq.Connect(ctx, brokers))
	defer client.Close()
	producer := must(client.NewProducer())
	send := func() {
		for range count {
			check(producer.SendAsync(ctx, &pulsemq.Message{Topic: topic, Value: value}, nil))
		}
		check(producer.Flush(ctx))
	}
	send()
	timed("warm", send)
}
