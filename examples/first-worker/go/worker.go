// Worker sends a welcome email for each job in the topic "emails".
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func sendEmail(user string) error {
	return os.WriteFile(filepath.Join("mailboxes", user, "welcome.txt"), []byte("Welcome!\n"), 0o644)
}

func handle(_ context.Context, job *pulsemq.QueueMessage) error {
	user := string(job.Value)
	if err := sendEmail(user); err != nil {
		fmt.Printf("attempt %d: no mailbox for %s\n", job.Attempt, user)
		return fmt.Errorf("no mailbox for %s", user) // Returning an error nacks the job.
	}
	fmt.Printf("attempt %d: sent to %s\n", job.Attempt, user)
	return nil // Returning nil acks the job.
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client, err := pulsemq.Connect(ctx, "mq://127.0.0.1:9090")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	worker, err := client.NewQueueConsumer("senders", pulsemq.QueueTopics("emails"))
	if err != nil {
		log.Fatal(err)
	}
	if err := worker.Handle(ctx, handle); !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	if err := worker.Close(context.Background()); err != nil {
		log.Fatal(err)
	}
}
