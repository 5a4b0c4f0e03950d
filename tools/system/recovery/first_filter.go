package main

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The unfiltered queue has finished one job before the recovery, and has another in its backlog. Its topic and its
// group have the same name.

func (a *application) unfilteredQueue() string { return a.name + ".unfiltered" }

func (a *application) setUpUnfiltered() {
	name := a.unfilteredQueue()
	a.createTopic(name, 1, nil)
	must(a.admin.CreateQueue(a.ctx, pulsemq.QueueSpec{Name: name, Group: name, KeepTopic: true}))
	a.sendUnfiltered("finished")
	a.runUnfiltered("finished")
	a.sendUnfiltered("backlog")
}

// checkFirstFilter sets a filter that doesn't match the backlog, which must run anyway.
func (a *application) checkFirstFilter() {
	check(a.admin.AlterQueue(a.ctx, a.unfilteredQueue(), pulsemq.QueueChange{Set: map[string]string{"filter": "key=new"}, AllowDataLoss: true}))
	a.sendUnfiltered("new")
	a.runUnfiltered("backlog")
}

func (a *application) sendUnfiltered(key string) {
	must(a.producer.Send(a.ctx, &pulsemq.Message{Topic: a.unfilteredQueue(), Key: []byte(key), Value: []byte("job")}))
}

// runUnfiltered acks the next job, which must have the given key.
func (a *application) runUnfiltered(key string) {
	name := a.unfilteredQueue()
	ctx, cancel := context.WithTimeout(a.ctx, patience)
	defer cancel()
	worker := must(a.client.NewQueueConsumer(name, pulsemq.QueueTopics(name)))
	defer worker.Close(a.ctx)
	delivery := must(worker.Poll(ctx))
	if string(delivery.Key) != key {
		fail("dropped backlog", "%s delivered the job %q, want %q", name, delivery.Key, key)
	}
	check(delivery.Ack().Wait(ctx))
}
