package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

var queues = []string{"emails", "jobs"}

// writeJobs sends jobs with new keys and IDs. One is a duplicate, some are delayed, and one of those is canceled.
func (l *load) writeJobs(ctx context.Context, n int) error {
	var messages []*pulsemq.Message
	add := func(queue, id string, delay time.Duration) {
		messages = append(messages, &pulsemq.Message{Topic: queue, ID: id, Key: []byte(id), Value: payload(4000),
			Delay: delay, Priority: uint8(n % 2)})
	}
	for _, queue := range queues {
		for i := range 21 {
			add(queue, fmt.Sprint("job-", n, "-", i%20), 0)
		}
	}
	for i := range 10 {
		add("jobs", fmt.Sprint("delayed-", n, "-", i), 20*time.Second)
	}
	if err := l.send(ctx, messages); err != nil {
		return err
	}
	return l.admin.CancelByID(ctx, "jobs", fmt.Sprint("delayed-", n, "-0"))
}

// runWorker acks most jobs. The broker delivers a job again if its outcome is lost.
func (l *load) runWorker(ctx context.Context, queue string) error {
	worker, err := l.source.NewQueueConsumer(queue, pulsemq.QueueTopics(queue), pulsemq.QueuePrefetch(64),
		pulsemq.QueueStart(pulsemq.StartEarliest()))
	if err != nil {
		return err
	}
	defer worker.Close(ctx)
	rejectPercent := map[string]int{"emails": 3, "jobs": 20}[queue]
	for {
		job, err := worker.Poll(ctx)
		if err != nil {
			return err
		}
		if job.Attempt > 1 {
			l.count("jobs retried", 1)
		} else if strings.HasPrefix(string(job.Key), "delayed-") {
			l.count("delayed jobs run", 1)
		}
		switch dice := rand.IntN(100); {
		case dice < rejectPercent:
			job.Reject("rejected " + string(job.Key))
		case dice < rejectPercent+10:
			job.Nack(2*time.Second, "failed "+string(job.Key))
		default:
			job.Ack()
			l.count("jobs acked", 1)
		}
	}
}

// keptOffsets is the range of offsets whose dead jobs stay forever. They must not keep later ones on the disk.
const keptOffsets = 50

// clearArchive requeues or discards the dead jobs that are older than their topic's first message.
func (l *load) clearArchive(ctx context.Context, n int) error {
	d, err := l.admin.DescribeTopic(ctx, "jobs")
	for _, p := range d.Partitions {
		if p.LogStartOffset <= keptOffsets {
			continue
		}
		kind, settle := "archived jobs requeued", l.admin.RequeueDead
		if (n+int(p.Number))%2 == 0 {
			kind, settle = "archived jobs discarded", l.admin.DiscardDead
		}
		jobs, settleErr := settle(ctx, "jobs", "jobs", p.Number, keptOffsets, p.LogStartOffset)
		l.count(kind, jobs)
		err = errors.Join(err, settleErr)
	}
	return err
}

// clearDeadLetters replays a third of the dead letters, discards a third, and lets the others expire.
func (l *load) clearDeadLetters(ctx context.Context, _ int) error {
	const topic = "emails.dead"
	d, err := l.admin.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	states, err := l.admin.DescribeDeadLetters(ctx, topic, 0)
	for offset := d.Partitions[0].LogStartOffset; offset < d.Partitions[0].HighWatermark && err == nil; offset++ {
		switch {
		case states.State(offset) != pulsemq.DeadLetterWaiting:
		case offset%3 == 0:
			if _, err = l.admin.ReplayDeadLetter(ctx, topic, 0, offset, false); err == nil {
				l.count("dead letters replayed", 1)
			}
		case offset%3 == 1:
			if _, err = l.admin.DiscardDeadLetter(ctx, topic, 0, offset); err == nil {
				l.count("dead letters discarded", 1)
			}
		}
	}
	return err
}
