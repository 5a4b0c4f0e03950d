//go:build ignore

package main

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func init() { programs["PROGRAM"] = PROGRAM }

// PROGRAM passes each message to a goroutine, which acks it after the work.
func PROGRAM(ctx context.Context, client *pulsemq.Client) {
	group, err := client.NewGroupConsumer("work", pulsemq.GroupTopics("work"), sessionTimeout, rebalanceTimeout, pollInterval,
		pulsemq.GroupAutoCommit(0))
	must(err)
	defer group.Close(ctx)
	slots := make(chan struct{}, 16)
	for record, err := range group.Records(ctx) {
		must(err)
		slots <- struct{}{}
		go func() {
			must(work(record.Value))
			group.Ack(record)
			<-slots
		}()
	}
}
