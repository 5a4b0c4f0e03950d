package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestEventsNameAPauseOfTheBroker(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	b.Ctl.Run("topic create orders --partitions 1")
	client := b.Connect()
	ctx, cancel := context.WithCancel(processtest.Context(t))
	var producer sync.WaitGroup
	defer producer.Wait()
	defer cancel()
	producer.Go(func() {
		for i := int64(0); ctx.Err() == nil; i++ {
			if err := processtest.ProduceNumbered(ctx, client, "orders", i, i+1); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	b.AwaitMetric(200, "pulsemq_messages_produced_total")
	processtest.Must(t, b.Pause(1200*time.Millisecond))

	const paused = `0 a produce request was slow .*cause=pause .*pause_ms=\d{4} .*topic=orders`
	b.Ctl.Await("events --slow", paused, `0 ^TIME +NODE`)
	b.Ctl.Expect("events", `0 (?s)a topic was created.*a produce request was slow`)
	b.AwaitMetric(1, "pulsemq_shard_turn_gap_seconds_sum")
	b.AwaitMetric(200, "pulsemq_fsync_seconds_count", `file="journal"`)
}
