package main

import (
	"context"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

func cmdReject(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	count, err := strconv.Atoi(args[2])
	ts.Check(err)
	client, err := pulsemq.Connect(ctx, ts.Getenv("PULSECTL_BROKERS"))
	ts.Check(err)
	defer client.Close()
	worker, err := client.NewQueueConsumer(args[1], pulsemq.QueueTopics(args[0]))
	ts.Check(err)
	for range count {
		job, err := worker.Poll(ctx)
		ts.Check(err)
		ts.Check(job.Reject("bad-" + string(job.Value) + proto.StackTraceSeparator + "worker.go:7").Wait(ctx))
	}
	ts.Check(worker.Close(ctx))
}
