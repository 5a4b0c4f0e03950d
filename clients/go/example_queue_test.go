package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Handle calls a handler for each job, and the handler's error decides the outcome. Here one job
// fails once and is retried, and another is dead-lettered.
func ExampleQueueConsumer_Handle() {
	ctx := begin("invitations.dead", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	_, err = client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{
		Name:       "invitations",
		Partitions: 1,
		Config:     map[string]string{"dead.letter.topic": "invitations.dead"}, // must already exist
	})
	if err != nil {
		log.Fatal(err)
	}
	fill(ctx, client, "invitations", "anna", "nobody", "bert")

	queue, err := client.NewQueueConsumer("senders", pulsemq.QueueTopics("invitations"))
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(ctx)
	err = queue.Handle(ctx, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		switch {
		case string(m.Value) == "nobody":
			return pulsemq.Rejected(errors.New("no such user")) // dead-letter it now
		case string(m.Value) == "anna" && m.Attempt == 1:
			fmt.Println("retrying the email to anna")
			return errors.New("the server is busy") // retry after the queue's backoff
		}
		fmt.Printf("sent to %s\n", m.Value)
		if string(m.Value) == "bert" { // a real worker keeps running
			stop()
		}
		return nil // ack
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	if err := queue.Close(context.WithoutCancel(ctx)); err != nil { // releases prefetched jobs
		log.Fatal(err)
	}
	// Output:
	// retrying the email to anna
	// sent to anna
	// sent to bert
}

// A complete worker with typed payloads, which shuts down gracefully on SIGTERM.
func ExampleQueueConsumer_Handle_typed() {
	ctx := begin("", 0)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	if _, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "emails"}); err != nil {
		log.Fatal(err)
	}
	type Email struct {
		To string `json:"to"`
	}
	producer, err := client.NewProducer()
	if err != nil {
		log.Fatal(err)
	}
	emails := pulsemq.NewTypedProducer(producer, "emails", pulsemq.JSON[Email]{})
	if _, err := emails.Send(ctx, Email{To: "anna"}); err != nil {
		log.Fatal(err)
	}

	worker, err := client.NewQueueConsumer("emails", pulsemq.QueueTopics("emails"),
		pulsemq.QueueConcurrency(8))
	if err != nil {
		log.Fatal(err)
	}
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(running, func() {
		closing, cancel := context.WithTimeout(ctx, 25*time.Second)
		defer cancel()
		if err := worker.Close(closing); err != nil {
			log.Fatal(err) // exits even if a handler ignores its context
		}
	})
	err = worker.Handle(running, pulsemq.TypedHandler(pulsemq.JSON[Email]{},
		func(ctx context.Context, email Email, _ *pulsemq.QueueMessage) error {
			stop() // only in this demo: a signal arrives mid-job
			fmt.Println("sent to", email.To)
			return nil
		}))
	if running.Err() == nil {
		log.Fatal(err)
	}
	if err := worker.Close(ctx); err != nil { // waits for the first Close
		log.Fatal(err)
	}
	// Output: sent to anna
}

// A Messages loop settles each job before it asks for the next one.
func ExampleQueueConsumer_Messages() {
	ctx := begin("thumbnails", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "thumbnails", "cat.png", "dog.png")

	worker, err := client.NewQueueConsumer("scalers", pulsemq.QueueTopics("thumbnails"))
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	for job, err := range worker.Messages(running) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("scaling %s\n", job.Value)
		job.Ack()
		if job.Offset == 1 { // a real worker keeps running
			stop()
		}
	}
	if err := worker.Close(ctx); err != nil { // waits for the acks
		log.Fatal(err)
	}
	// Output:
	// scaling cat.png
	// scaling dog.png
}
