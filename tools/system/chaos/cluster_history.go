package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	canaryTopic   = "canary"
	minorityTopic = "minority"

	// leadersPerFault bounds how often a partition changes its leader in one round. Each time may
	// cost a stretch of what was acknowledged in memory.
	leadersPerFault = 10
)

// history is what the clients of a cluster do and are told while it is hurt: producers of every
// kind of topic, a consumer, a stream group, a queue group, and somebody who asks what is latest.
type history struct {
	workload *workload
	canary   *sdk.Canary
	follower *follower
	stream   *streamLedger
	queue    *queueLedger

	stopWriters, stopReaders context.CancelFunc
	writers, readers         sync.WaitGroup
}

// begin creates the topics and starts the clients. Close it, also after an error.
func (h *history) begin(ctx context.Context, r *clusterRun, roles []role) (err error) {
	writing, stopWriters := context.WithCancel(ctx)
	reading, stopReaders := context.WithCancel(ctx)
	h.stopWriters, h.stopReaders = stopWriters, stopReaders
	h.workload, err = newWorkload(ctx, r.Brokers(), slices.Concat(roles, queueRoles),
		pulsemq.ClientDial(r.dial))
	if err != nil {
		return err
	}
	client := h.workload.client
	h.workload.cluster = true
	h.workload.throttle = pick(r.env, 100*time.Millisecond, 30*time.Millisecond)
	h.workload.churn.rest = time.Second / 2 // between two new topics the cluster can be seen whole
	if err := errors.Join(r.settled(ctx), h.workload.create(ctx)); err != nil {
		return err
	}
	if _, err := r.admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: minorityTopic}); err != nil {
		return err
	}
	if h.canary, err = sdk.StartCanary(ctx, client,
		pulsemq.TopicSpec{Name: canaryTopic, Partitions: 6}, h.workload.throttle); err != nil {
		return err
	}
	if h.follower, err = follow(reading, client, streamTopic); err != nil {
		return err
	}
	h.stream, h.queue = newStreamLedger(h.workload.ledgers[streamTopic]),
		&queueLedger{acked: map[position]int{}}
	for range 2 {
		g, err := client.NewGroupConsumer(streamGroup, pulsemq.GroupTopics(streamTopic),
			pulsemq.GroupAutoCommit(0), pulsemq.GroupSessionTimeout(deliverWait),
			pulsemq.GroupOnLost(func(lost []pulsemq.GroupPartition) {
				h.stream.fault("a member was removed from the group, and has lost %+v", lost)
			}))
		if err != nil {
			return err
		}
		h.readers.Go(func() { h.stream.work(reading, g) })
		q, err := client.NewQueueConsumer(queueGroup, pulsemq.QueueTopics(queueTopic),
			pulsemq.QueueSessionTimeout(deliverWait))
		if err != nil {
			return err
		}
		h.readers.Go(func() { workQueue(reading, q, h.queue) })
	}
	h.readers.Go(func() { h.stream.askLatest(reading, client.Admin()) })
	random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
	h.writers.Go(func() { h.workload.run(writing, random) })
	return nil
}

// hurt is told before each fault.
func (h *history) hurt() {
	for range leadersPerFault {
		h.workload.crashed()
	}
}

// verify ends the load, holds all that clients were told against what the topics have, and deletes
// them.
func (h *history) verify(ctx context.Context, s *env) error {
	h.stopWriters()
	h.writers.Wait()
	c, admin := h.workload, h.workload.client.Admin()
	if c.rejections() > 0 {
		return fmt.Errorf("producers did not go on by themselves: %v", c.rejected)
	}
	_, canary := h.canary.Verify(ctx)
	if err := errors.Join(canary, h.follower.caughtUp(ctx, c.ledgers[streamTopic]),
		h.stream.finalCheck(ctx, admin),
		process.Poll(ctx, queueSettleWait, func() error { return queueDone(ctx, c.client) })); err != nil {
		return err
	}
	h.stopReaders()
	h.readers.Wait()
	deadLetters, err := h.queue.audit(ctx, c)
	if err != nil {
		return err
	}
	c.roles = c.roles[:len(c.roles)-len(queueRoles)] // which have had their audit
	records, err := c.verify(ctx)
	if err != nil {
		return err
	}
	s.say("verified: %d records, %d read by the stream group, %d acks of the queue group, %d dead letters",
		records, len(h.stream.seen), len(h.queue.acked), deadLetters)
	topics, err := admin.ListTopics(ctx) // a topic comes before that of its dead letters
	for _, t := range topics {
		err = errors.Join(err, admin.DeleteTopicID(ctx, t.ID))
	}
	return err
}

func (h *history) close() {
	h.stopWriters()
	h.stopReaders()
	if h.canary != nil {
		h.canary.Stop()
	}
	if h.workload != nil {
		h.workload.close()
	}
	h.writers.Wait()
	h.readers.Wait()
}
