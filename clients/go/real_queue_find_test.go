package pulsemq_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func renderDeeply(depth int) {
	if depth == 0 {
		panic("no template")
	}
	renderDeeply(depth - 1)
}

func TestRealBrokerFindsAPanickedJobWithItsStackTrace(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	a := client.Admin()
	spec := pulsemq.QueueSpec{Name: "t", Group: "q", Partitions: 3}
	if _, err := a.CreateQueue(within(t), spec); err != nil {
		t.Fatal(err)
	}
	spec.Config = map[string]string{"queue.max.deliveries": "1", "retention.unfinished": "reject-producers"}
	if q, err := a.CreateQueue(within(t), spec); !errors.Is(err, pulsemq.ErrTopicExists) ||
		!strings.HasSuffix(err.Error(), `: queue.max.deliveries is "10", not "1"`) {
		t.Fatalf("got %+v, %v; want one difference", q, err)
	}
	spec.Update = true
	if q, err := a.CreateQueue(within(t), spec); err != nil || !q.Updated || q.Attempts != "1" {
		t.Fatalf("got %+v, %v; want the update applied", q, err)
	}
	p, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	sent, err := p.Send(within(t), &pulsemq.Message{Topic: "t", Key: []byte("k"), ID: "welcome"})
	if err != nil {
		t.Fatal(err)
	}
	r := &queueRun{t: t}
	defer r.consume(client, func(context.Context, *pulsemq.QueueMessage) error {
		renderDeeply(100)
		return nil
	})()
	var job pulsemq.JobStatus
	processtest.Eventually(t, func() bool {
		if job, err = a.FindJob(within(t), pulsemq.JobQuery{Topic: "t", Group: "q", ID: "welcome"}); err != nil {
			t.Fatal(err)
		}
		return job.DeadLetterTopic == "t.dead"
	})
	if job.State != pulsemq.JobDead || job.Partition != sent.Partition || job.Offset != sent.Offset ||
		job.Attempts != 1 || job.Error != "panic: no template" || !strings.HasSuffix(job.Stack, ")\n") ||
		!strings.HasPrefix(job.Stack, "go_test.renderDeeply (real_queue_find_test.go:") {
		t.Errorf("got %+v", job)
	}
}

func TestRealBrokerReportsAJobThatWasSettledElsewhere(t *testing.T) {
	t.Parallel()
	broker := processtest.Start(t)
	client, other := connect(t, broker), connect(t, broker)
	queueTopic(t, client, 1, nil)
	produceMany(t, client, 0, 1, 1)
	lost := make(chan error, 1)
	q, err := client.NewQueueConsumer("q", pulsemq.QueueTopics("t"),
		pulsemq.QueueOnError(func(_ *pulsemq.QueueMessage, err error) { lost <- err }))
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close(within(t))
	m, err := q.Poll(within(t))
	if err != nil || m.HandOff(time.Hour).Wait(within(t)) != nil {
		t.Fatalf("the job was not handed off: %v", err)
	}
	ack := pulsemq.ReceiptOutcome{Receipt: m.Receipt(), Outcome: proto.SettlementAck}
	if errs := other.Admin().Settle(within(t), []pulsemq.ReceiptOutcome{ack, ack}); errs[0] != nil ||
		!errors.Is(errs[1], pulsemq.ErrLeaseLost) {
		t.Fatalf("got %v, want only the first ack to count", errs)
	}
	select {
	case err = <-lost:
	case <-within(t).Done():
	}
	if !errors.Is(err, pulsemq.ErrLeaseLost) {
		t.Errorf("the consumer reported %v, want ErrLeaseLost", err)
	}
}
