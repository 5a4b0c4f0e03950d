// Command traffic gives a broker the light load of a small shop, to look at the console with: some
// topics, groups that keep up, one that falls behind, one without members, and dead letters.
//
//	go run ./tools/system/traffic 127.0.0.1:9090
package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	duration = time.Hour
	tick     = 200 * time.Millisecond
)

var topics = []struct {
	name       string
	partitions uint32
	perTick    float64
}{{"clicks", 4, 90}, {"orders", 8, 30}, {"payments", 3, 14}, {"emails", 2, 2}}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: traffic BROKERS")
		os.Exit(2)
	}
	ctx := context.Background()
	admin := connect("setup").Admin()
	must(admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: "emails.dead"}))
	for _, t := range topics {
		spec := pulsemq.TopicSpec{Name: t.name, Partitions: t.partitions}
		if t.name == "emails" {
			spec.Config = map[string]string{"dead.letter.topic": "emails.dead"}
		}
		must(admin.CreateTopic(ctx, spec))
		go produce(ctx, t.name, t.perTick)
	}
	must(0, admin.SeekGroup(ctx, "fraud-check", "payments", map[uint32]int64{0: 0, 1: 0, 2: 0},
		false))
	go read(ctx, "search-index", "clicks", 0)
	go read(ctx, "billing", "payments", 0)
	go read(ctx, "warehouse", "orders", 14*time.Millisecond)
	go must(connect("mailer-1").NewQueueConsumer("mailer",
		pulsemq.QueueTopics("emails"))).Handle(ctx, mail)
	time.Sleep(duration)
}

func must[T any](v T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, "traffic:", err)
		os.Exit(1)
	}
	return v
}

func connect(name string) *pulsemq.Client {
	return must(pulsemq.Connect(context.Background(), os.Args[1], pulsemq.ClientName(name)))
}

func produce(ctx context.Context, topic string, perTick float64) {
	producer, id := must(connect("shop-"+topic).NewProducer()), 0
	for now := range time.Tick(tick) {
		seconds := float64(now.UnixMilli())/1000 + perTick
		for range int(perTick * (1 + 0.4*math.Sin(seconds/19) + 0.15*math.Sin(seconds/4.3))) {
			id++
			customer := fmt.Sprint("customer-", int(rand.ExpFloat64()*30))
			must(0, producer.SendAsync(ctx, &pulsemq.Message{Topic: topic, Key: []byte(customer),
				Value: fmt.Appendf(nil,
					`{"id":%d,"customer":%q,"amount":%.2f,"items":[{"sku":"A-%d"}]}`,
					id, customer, rand.Float64()*400, rand.IntN(2000)),
				Headers: []pulsemq.Header{{Key: "source", Value: []byte("shop")}}}, nil))
		}
	}
}

func read(ctx context.Context, group, topic string, work time.Duration) {
	member := must(connect(group+"-1").NewGroupConsumer(group, pulsemq.GroupTopics(topic),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerPollRecords(50))))
	for record, err := range member.Records(ctx) {
		if err == nil {
			time.Sleep(work)
			member.Ack(record)
		}
	}
}

func mail(_ context.Context, m *pulsemq.QueueMessage) error {
	switch {
	case m.Offset%40 == 0:
		return pulsemq.Rejected(errors.New("550 no such mailbox"))
	case m.Offset%130 == 1:
		return pulsemq.Rejected(errors.New("template invoice-v2 is missing"))
	}
	return nil
}
