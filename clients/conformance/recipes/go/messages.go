//go:build ignore

package main

import (
	"context"
	"log"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func init() { programs["PROGRAM"] = PROGRAM }

// PROGRAM loops over a worker's jobs, and acks them.
func PROGRAM(ctx context.Context, client *pulsemq.Client) {
	worker, err := client.NewQueueConsumer("work", pulsemq.QueueTopics("work"), handleTimeout)
	must(err)
	defer worker.Close(ctx)
	for job, err := range worker.Messages(ctx) {
		if err != nil {
			log.Print(err)
			continue
		}
		must(work(job.Value))
		job.Ack()
	}
	log.Panic("the worker has ended")
}
