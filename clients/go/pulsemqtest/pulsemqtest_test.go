package pulsemqtest_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/clients/go/pulsemqtest"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestConnect(t *testing.T) {
	t.Setenv("PULSEMQ_BIN", processtest.Broker(t))
	client := pulsemqtest.Connect(t, "memory.limit=300MiB")
	if _, err := client.Admin().CreateTopic(t.Context(), pulsemq.TopicSpec{Name: "t"}); err != nil {
		t.Fatal(err)
	}
}

func ExampleRecorder() {
	type Order struct{ Item string }
	var sent pulsemqtest.Recorder
	orders := pulsemq.NewTypedProducer(&sent, "orders", pulsemq.JSON[Order]{})
	if _, err := orders.Send(context.Background(), Order{"chair"}); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", sent.Messages()[0].Topic, sent.Messages()[0].Value)
	// Output: orders: {"Item":"chair"}
}
