package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestConsumeGroupFailsWhenItsTopicIsDeleted(t *testing.T) {
	b := processtest.Start(t)
	client := b.Connect()
	producer, err := client.NewProducer()
	processtest.Must(t, err)
	for _, ack := range []string{"auto", "none"} {
		t.Run(ack, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: ack, Partitions: 1})
			processtest.Must(t, err)
			_, err = producer.Send(ctx, &pulsemq.Message{Topic: ack, Value: []byte("one")})
			processtest.Must(t, err)

			printed, stdout := io.Pipe()
			var stderr strings.Builder
			code := make(chan int, 1)
			go func() {
				defer stdout.Close()
				code <- execute(ctx, streams{strings.NewReader(""), stdout, &stderr},
					[]string{"--brokers", b.Address, "consume", ack, "-g", ack, "--ack", ack})
			}()
			_, err = bufio.NewReader(printed).ReadString('\n')
			processtest.Must(t, err)
			_, err = client.Admin().DeleteTopic(ctx, ack)
			processtest.Must(t, err)
			if n := <-code; n == exitOK || ctx.Err() != nil {
				t.Errorf("got the exit code %d and %q, want a failure before the test's deadline", n, stderr.String())
			}
		})
	}
}

func TestCheckForADeletedTopicDoesNotDelayAHandover(t *testing.T) {
	b := processtest.Start(t)
	client := b.Connect()
	limit, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reading, stop := context.WithCancelCause(limit)
	defer stop(nil)

	processtest.Must(t, b.Halt())
	failIfDeleted(reading, stop, client, "deleted").Revoked(limit, nil, nil)
	processtest.Must(t, b.Resume())
	<-reading.Done()
	if err := context.Cause(reading); !errors.Is(err, pulsemq.ErrUnknownTopic) {
		t.Errorf("got %v, want the hook to return while the broker hangs, and then to report the unknown topic", err)
	}
}
