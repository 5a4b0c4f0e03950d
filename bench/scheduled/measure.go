// Package scheduled measures scheduled messages, for the scheduled-... rows of pulsebench table. A
// measurement fails if a message is early, missing or duplicated.
package scheduled

import (
	"context"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Backlog is what a large number of pending messages costs.
type Backlog struct {
	Sending       time.Duration
	ResidentBytes int64
	DiskBytes     int64
	Restart       time.Duration // from kill -9 until a message is delivered again
}

// MeasureBacklog schedules messages over a day on a new broker, and then kills and restarts it.
func MeasureBacklog(ctx context.Context, broker *host.Server, count int) (b Backlog, err error) {
	client, err := connectAndCreate(ctx, broker.Address)
	if err != nil {
		return b, err
	}
	defer client.Close()
	began := time.Now()
	if err := (workload{count, began.Add(time.Hour), 24 * time.Hour}).send(ctx, client); err != nil {
		return b, err
	}
	b.Sending = time.Since(began)
	stored, err := client.Admin().AwaitLeaders(ctx, proto.ScheduleTopic(topic))
	if err != nil {
		return b, err
	}
	usage, _ := broker.Usage(ctx)
	b.ResidentBytes, b.DiskBytes = usage.Resident, int64(stored.Partitions[0].SizeBytes)
	client.Close()
	b.Restart, err = restart(ctx, broker, count)
	return b, err
}

// restart returns the time from kill -9 until a new message is delivered, which requires the broker
// to have loaded its schedule. It checks that count messages are still pending.
func restart(ctx context.Context, broker *host.Server, count int) (time.Duration, error) {
	if err := broker.Kill(); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := broker.Start(); err != nil {
		return 0, err
	}
	client, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	probe := workload{count: 1, from: time.Now()}
	if err := probe.send(ctx, client); err != nil {
		return 0, err
	}
	if _, err := probe.receive(ctx, client, func(int) {}); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, awaitPending(ctx, client.Admin(), count)
}

// awaitPending waits until exactly count messages are pending. A message may still be counted just
// after a consumer has received it.
func awaitPending(ctx context.Context, admin *pulsemq.Admin, count int) error {
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		left, err := admin.DescribeScheduled(ctx, topic, 0, nil)
		if err != nil || left.Waiting == int64(count) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d of %d messages are pending after the restart", left.Waiting, count)
		}
	}
}

// Accuracy is how late a consumer receives scheduled messages.
type Accuracy struct {
	Delays *hdrhistogram.Histogram // in microseconds
	// SentLate is true if the first message was due before all were sent, which inflates Delays.
	SentLate bool
}

// MeasureAccuracy schedules messages on a new broker and receives them. They become due evenly
// over a period, which starts after a lead time for sending them.
func MeasureAccuracy(ctx context.Context, address string, count int,
	lead, period time.Duration) (a Accuracy, err error) {
	client, err := connectAndCreate(ctx, address)
	if err != nil {
		return a, err
	}
	defer client.Close()
	w := workload{count, time.Now().Add(lead), period}
	if err := w.send(ctx, client); err != nil {
		return a, err
	}
	a = Accuracy{Delays: load.NewLatency(), SentLate: time.Now().After(w.from)}
	delays, err := w.receive(ctx, client, func(int) {})
	for _, delay := range delays {
		load.Record(a.Delays, int64(delay))
	}
	return a, err
}

func connectAndCreate(ctx context.Context, address string) (*pulsemq.Client, error) {
	client, err := pulsemq.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	spec := pulsemq.TopicSpec{Name: topic, Partitions: partitions}
	if _, err := client.Admin().CreateTopic(ctx, spec); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}
