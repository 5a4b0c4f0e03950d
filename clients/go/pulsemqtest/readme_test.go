package pulsemqtest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/clients/go/pulsemqtest"
)

func TestAFailedEmailIsRetried(t *testing.T) {
	broker := pulsemqtest.Start(t, pulsemqtest.Options{})
	ctx, client := t.Context(), broker.Connect()
	queue := pulsemq.QueueSpec{Name: "emails", Config: map[string]string{"queue.backoff.ms": "1h"}}
	if _, err := client.Admin().CreateQueue(ctx, queue); err != nil {
		t.Fatal(err)
	}
	worker, err := client.NewQueueConsumer("emails", pulsemq.QueueTopics("emails"))
	if err != nil {
		t.Fatal(err)
	}
	var sent atomic.Int32
	go worker.Handle(ctx, func(_ context.Context, job *pulsemq.QueueMessage) error {
		if job.Attempt == 1 {
			return errors.New("the server is busy")
		}
		sent.Add(1)
		return nil
	})

	producer, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	email := &pulsemq.Message{Topic: "emails", Value: []byte(`{"to":"anna"}`)}
	if _, err := producer.Send(ctx, email); err != nil {
		t.Fatal(err)
	}
	broker.WaitUntilIdle("emails") // the first attempt has failed
	if n := broker.RetryNow("emails"); n != 1 {
		t.Fatalf("retried %d jobs, want 1", n)
	}
	broker.WaitUntilIdle("emails")
	if n := sent.Load(); n != 1 {
		t.Errorf("sent %d emails, want 1", n)
	}
}
