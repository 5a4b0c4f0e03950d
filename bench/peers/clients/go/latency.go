package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const sendInterval = time.Second / 200

func sdkLatency(ctx context.Context, brokers, topic string, count int, value []byte) {
	client := must(pulsemq.Connect(ctx, brokers))
	defer client.Close()
	consumer := must(client.NewConsumer())
	check(consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()))
	latency(count, len(value), sdkSender(ctx, must(client.NewProducer()), topic), func(receive func([]byte)) {
		for _, record := range must(consumer.Poll(ctx)) {
			receive(record.Value)
		}
	})
}

func franzLatency(ctx context.Context, brokers, topic string, count int, value []byte) {
	consumer := must(kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(topic)))
	producer := franzProducer(brokers, kgo.ProducerLinger(0))
	latency(count, len(value), franzSender(ctx, producer, topic), func(receive func([]byte)) {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { receive(record.Value) })
	})
}

// latency prints the median time from a send to the consumer, for the second half of count messages.
func latency(count, size int, send sendFunc, poll func(receive func(value []byte))) {
	began := time.Now()
	sendStamped := func(key int) {
		value := make([]byte, max(size, 8))
		binary.BigEndian.PutUint64(value, uint64(time.Since(began)))
		send(decimal(key), value)
	}
	read := func(n int) (delays []time.Duration) {
		for len(delays) < n {
			poll(func(value []byte) {
				delays = append(delays, time.Since(began)-time.Duration(binary.BigEndian.Uint64(value)))
			})
		}
		return delays
	}
	sendStamped(count)
	read(1)
	go func() {
		ticks := time.Tick(sendInterval)
		for i := range count {
			<-ticks
			sendStamped(i)
		}
	}()
	delays := read(count)[count/2:]
	slices.Sort(delays)
	fmt.Println("latency", delays[len(delays)/2].Seconds())
}
