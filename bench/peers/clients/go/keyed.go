package main

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// sendFunc starts a send. The program exits if the send fails.
type sendFunc func(key, value []byte)

func sdkSender(ctx context.Context, producer *pulsemq.Producer, topic string) sendFunc {
	return func(key, value []byte) {
		check(producer.SendAsync(ctx, &pulsemq.Message{Topic: topic, Key: key, Value: value},
			func(_ pulsemq.Result, err error) { check(err) }))
	}
}

func franzSender(ctx context.Context, producer *kgo.Client, topic string) sendFunc {
	return func(key, value []byte) {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Key: key, Value: value},
			func(_ *kgo.Record, err error) { check(err) })
	}
}

func sdkKeyed(ctx context.Context, brokers, topic string, count int, value []byte) {
	client := must(pulsemq.Connect(ctx, brokers))
	defer client.Close()
	producer := must(client.NewProducer())
	keyed(ctx, count, value, sdkSender(ctx, producer, topic), producer.Flush)
}

func franzKeyed(ctx context.Context, brokers, topic string, count int, value []byte) {
	producer := franzProducer(brokers)
	defer producer.Close()
	keyed(ctx, count, value, franzSender(ctx, producer, topic), producer.Flush)
}

// keyed prints the time to send count messages with distinct keys, after a warm-up.
func keyed(ctx context.Context, count int, value []byte, send sendFunc, flush func(context.Context) error) {
	sendKeys := func(base, next int) {
		for i := base; i < next; i++ {
			send(decimal(i), value)
		}
		check(flush(ctx))
	}
	sendKeys(0, count/4)
	timed("keyed", func() { sendKeys(count/4, count/4+count) })
}

func decimal(n int) []byte { return strconv.AppendInt(nil, int64(n), 10) }
