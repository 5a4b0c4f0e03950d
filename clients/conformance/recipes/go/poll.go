//go:build ignore

package main

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func init() { programs["PROGRAM"] = PROGRAM }

// PROGRAM polls a group with manual commits that starts at the latest message, until SIGTERM.
func PROGRAM(ctx context.Context, client *pulsemq.Client) {
	group, err := client.NewGroupConsumer("work", pulsemq.GroupTopics("work"), sessionTimeout,
		pulsemq.GroupAutoCommit(0), pulsemq.GroupStart(pulsemq.StartLatest()))
	must(err)
	defer group.Close(ctx)
	running, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	for {
		records, err := group.Poll(running)
		if running.Err() != nil {
			return
		}
		must(err)
		must(work(values(records)))
		if err := group.Commit(ctx); err != nil {
			log.Print(err)
		}
	}
}
