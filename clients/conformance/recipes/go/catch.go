//go:build ignore

package main

import (
	"context"
	"log"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func init() { programs["PROGRAM"] = PROGRAM }

// PROGRAM logs every error, and polls again.
func PROGRAM(ctx context.Context, client *pulsemq.Client) {
	group, err := client.NewGroupConsumer("work", pulsemq.GroupTopics("work"), sessionTimeout, rebalanceTimeout, pollInterval)
	must(err)
	defer group.Close(ctx)
	for {
		records, err := group.Poll(ctx)
		if err == nil {
			err = work(values(records))
		}
		if err != nil {
			log.Print(err)
			continue
		}
		group.AckBatch(records)
	}
}
