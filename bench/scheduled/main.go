// Scheduled measures scheduled messages, against a broker with default settings that it starts:
//
//	go run ./bench/scheduled waiting    memory, and a start after kill -9, with ten million over a day
//	go run ./bench/scheduled accuracy   how late a consumer gets them when 50,000 are due a second
//
// It fails when a message is early, missing or doubled.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
)

func main() {
	process.Main("scheduled", func(ctx context.Context) error {
		return run(ctx, os.Stdout, os.Args[1:])
	})
}

func run(ctx context.Context, out io.Writer, args []string) (err error) {
	if len(args) == 0 || args[0] != "waiting" && args[0] != "accuracy" {
		return errors.New("usage: scheduled waiting|accuracy [flags] [-- arguments of the broker]")
	}
	b, flags := &broker{}, flag.NewFlagSet(args[0], flag.ContinueOnError)
	flags.StringVar(&b.program, "broker", "", "path of the broker binary; built if omitted")
	messages := flags.Int("messages", 10_000_000, "waiting: how many")
	rate := flags.Int("rate", 50_000, "accuracy: messages due per second")
	duration := flags.Duration("duration", 10*time.Second, "accuracy: duration of the test")
	lead := flags.Duration("lead", 3*time.Second,
		"accuracy: time allowed for scheduling the messages")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if b.folder, err = os.MkdirTemp("", "scheduled-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.folder)
	if b.arguments = flags.Args(); b.program == "" {
		if b.program, err = process.Broker(); err != nil {
			return err
		}
	}
	defer b.kill()
	if err := b.start(ctx); err != nil {
		return err
	}
	if err := createTopic(ctx, b.client); err != nil {
		return err
	}
	if args[0] == "waiting" {
		return waiting(ctx, out, b, *messages)
	}
	return accuracy(ctx, out, b, load{count: max(1, int(float64(*rate)*duration.Seconds())),
		from: time.Now().Add(*lead), over: *duration})
}
