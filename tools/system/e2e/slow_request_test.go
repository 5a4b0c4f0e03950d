package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestEventsNameAPauseOfTheBroker(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	b.Ctl.Run("topic create orders --partitions 1")
	client := b.Connect()
	ctx, cancel := context.WithCancel(processtest.Context(t))
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel()
	// The pause must delay a produce request, and not just the creation of a producer.
	for range 4 {
		producer, err := client.NewProducer()
		processtest.Must(t, err)
		senders.Go(func() {
			for ctx.Err() == nil {
				if _, err := producer.Send(ctx, &pulsemq.Message{Topic: "orders"}); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
		})
	}
	b.AwaitMetric(200, "pulsemq_messages_produced_total")
	processtest.Must(t, b.Pause(1200*time.Millisecond))

	const paused = `0 a produce request was slow .*cause=pause .*pause_ms=\d{4} .*topic=orders`
	b.Ctl.Await("events --slow", paused, `0 ^TIME +NODE`)
	b.Ctl.Expect("events", `0 (?s)a topic was created.*a produce request was slow`)
	b.AwaitMetric(1, "pulsemq_shard_turn_gap_seconds_sum")
	b.AwaitMetric(200, "pulsemq_fsync_seconds_count", `file="journal"`)
}
