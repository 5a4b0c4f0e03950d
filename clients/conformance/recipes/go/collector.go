//go:build ignore

package main

import (
	"context"
	"errors"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func init() { programs["PROGRAM"] = PROGRAM }

// PROGRAM collects messages until a poll is empty, and then writes them at once.
func PROGRAM(ctx context.Context, client *pulsemq.Client) {
	group, err := client.NewGroupConsumer("work", pulsemq.GroupTopics("work"), sessionTimeout, rebalanceTimeout, pollInterval,
		pulsemq.GroupAutoCommit(0))
	must(err)
	defer group.Close(ctx)
	var rows []pulsemq.Record
	for {
		brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		records, err := group.Poll(brief)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			must(err)
		}
		if rows = append(rows, records...); len(records) == 0 && len(rows) > 0 {
			must(work(values(rows)))
			group.AckBatch(rows)
			rows = nil
		}
	}
}
