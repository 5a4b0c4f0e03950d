package operate

import (
	"context"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// Listing groups times out while any group coordinator is unavailable.
func TestAReplayDoesNotNeedTheListOfGroups(t *testing.T) {
	address := processtest.Start(t).Address // before the timeout starts, because it may build the broker
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := pulsemq.Connect(ctx, address)
	check(err)
	defer client.Close()
	_, err = client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "t", Partitions: 1})
	check(err)
	producer, err := client.NewProducer()
	check(err)
	worker, err := client.NewQueueConsumer("t", pulsemq.QueueTopics("t"))
	check(err)
	for range 3 {
		_, err = producer.Send(ctx, &pulsemq.Message{Topic: "t", Value: []byte("job")})
		check(err)
		job, err := worker.Poll(ctx)
		check(err)
		job.Reject("no")
	}
	check(producer.Close(ctx))
	check(worker.Close(ctx))
	for deadLetters := int64(0); deadLetters < 3; time.Sleep(10 * time.Millisecond) {
		d, err := client.Admin().DescribeTopic(ctx, "t.dead")
		check(err)
		deadLetters = d.Partitions[0].HighWatermark
	}

	replay := func(filters ...DeadLetterFilter) *Replayed {
		r, err := NewReplay(ctx, client, ReplayOptions{Topic: "t.dead", Filters: filters,
			Execute: true, Timeout: time.Minute})
		check(err)
		defer r.Close()
		if check(r.findEarlier(ctx, 0)); !r.unlisted {
			t.Fatal("the groups were listed in no time")
		}
		done, err := r.Run(ctx)
		check(err)
		return done
	}
	if done := replay(positionFilter(0, 1)); done.Records != 1 {
		t.Errorf("the replay of one message: %+v", done)
	}
	if done := replay(); done.Records != 2 || done.Singles != 1 {
		t.Errorf("the replay of the others: %+v", done)
	}
}
