// Command go is the Go program of `peers sdks`, for both the SDK and franz-go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const usage = "usage: speed pulsemq|franz-go BROKERS TOPIC COUNT SIZE [keyed|latency|warm|relay]"

var programs = map[string]func(ctx context.Context, brokers, topic string, count int, value []byte){
	"pulsemq": sdk, "pulsemq keyed": sdkKeyed, "pulsemq latency": sdkLatency, "pulsemq warm": sdkWarm,
	"pulsemq relay": sdkRelay,
	"franz-go":      franz, "franz-go keyed": franzKeyed, "franz-go latency": franzLatency,
}

func main() {
	if len(os.Args) < 6 {
		log.Fatal(usage)
	}
	program := programs[strings.Join(append([]string{os.Args[1]}, os.Args[6:]...), " ")]
	if program == nil {
		log.Fatal(usage)
	}
	count, size := must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[5]))
	program(context.Background(), os.Args[2], os.Args[3], count, make([]byte, size))
}

func sdk(ctx context.Context, brokers, topic string, count int, value []byte) {
	client := must(pulsemq.Connect(ctx, brokers))
	defer client.Close()
	timed("produce", func() {
		producer := must(client.NewProducer())
		for range count {
			check(producer.SendAsync(ctx, &pulsemq.Message{Topic: topic, Value: value}, nil))
		}
		check(producer.Flush(ctx))
	})
	timed("consume", func() {
		consumer := must(client.NewConsumer())
		check(consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()))
		for left := count; left > 0; {
			left -= len(must(consumer.Poll(ctx)))
		}
	})
	worker := must(client.NewQueueConsumer("workers", pulsemq.QueueTopics(topic)))
	ack := must(worker.Poll(ctx)).Ack()
	timed("work", func() {
		for range count / 4 {
			ack = must(worker.Poll(ctx)).Ack()
		}
		check(ack.Wait(ctx))
	})
	check(worker.Close(ctx))
	sdkHandle(ctx, client, topic, count)
}

// sdkHandle prints the time for which a group's batch handler runs. Joining the group is not timed.
func sdkHandle(ctx context.Context, client *pulsemq.Client, topic string, left int) {
	group := must(client.NewGroupConsumer("handlers", pulsemq.GroupTopics(topic)))
	var began time.Time
	check(group.HandleBatches(ctx, func(_ context.Context, records []pulsemq.Record) error {
		if began.IsZero() {
			began = time.Now()
		}
		if left -= len(records); left > 0 {
			return nil
		}
		fmt.Println("handle", time.Since(began).Seconds())
		return group.Close(ctx)
	}))
}

func franz(ctx context.Context, brokers, topic string, count int, value []byte) {
	client := franzProducer(brokers)
	check(client.Ping(ctx))
	timed("produce", func() {
		for range count {
			client.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, nil)
		}
		check(client.Flush(ctx))
	})
	read := func(left int) {
		for left > 0 {
			fetches := client.PollFetches(ctx) // in a share group, this acks the previous poll
			check(fetches.Err())
			left -= fetches.NumRecords()
		}
	}
	client = must(kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(topic)))
	timed("consume", func() { read(count) })
	client = must(kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(topic), kgo.ShareGroup("workers"),
		kgo.ShareMaxRecords(4096)))
	read(1)
	timed("work", func() {
		read(count / 4)
		client.MarkAcks(kgo.AckAccept)
		check(client.FlushAcks(ctx))
	})
}

// franzProducer returns a client whose buffer is about as large as the SDK's. Idempotence and
// acks=all are its defaults.
func franzProducer(brokers string, options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(brokers),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1<<18))...))
}

func timed(phase string, do func()) {
	began := time.Now()
	do()
	fmt.Println(phase, time.Since(began).Seconds())
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
