package pulsemq_test

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// The broker sends a large response in several frames. If the next batch exceeds the fetch size, the
// last frame is empty, which must not be taken for the end of the partition.
func TestRealBrokerStopAtEndWithLargeFetches(t *testing.T) {
	t.Parallel()
	const count = 5
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 0)
	p, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	for range count {
		if _, err := p.Send(within(t), &pulsemq.Message{Topic: "t", Value: make([]byte, 700<<10)}); err != nil {
			t.Fatal(err)
		}
	}
	k, err := client.NewConsumer(pulsemq.ConsumerMode(pulsemq.ConsumerPull), pulsemq.ConsumerStopAtEnd(),
		pulsemq.ConsumerFetchBytes(2<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.AssignTopic(within(t), "t", pulsemq.StartEarliest()); err != nil {
		t.Fatal(err)
	}
	got := 0
	for _, err := range k.Records(within(t)) {
		if got++; err != nil {
			t.Fatal(err)
		}
	}
	if got != count {
		t.Errorf("the consumer stopped after %d of %d records", got, count)
	}
}
