package pulsemq_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The partition's leader is killed twice: with records at work, and while the group is paused.
func TestClusterKeepsOrderLimitAndPause(t *testing.T) {
	t.Parallel()
	const messages, inFlight = 120, 3
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	q := &configuredQueue{client: connect(t, nodes[0]),
		queueRun: queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}}
	admin := q.client.Admin()
	queueTopic(t, q.client, 1, map[string]string{"queue.max.deliveries": "unlimited"})
	q.must(admin.AlterQueue(within(t), "q", pulsemq.QueueChange{
		Set: map[string]string{"order": "key", "max.in.flight": strconv.Itoa(inFlight)}}))
	killLeader := func() (leader *processtest.Node) {
		processtest.Eventually(t, func() bool {
			d, err := admin.DescribeTopic(within(t), "t")
			if q.must(err); d.Partitions[0].Leader != 0 {
				leader = nodes[d.Partitions[0].Leader-1]
			}
			return leader != nil
		})
		leader.Crash()
		return leader
	}

	var handled [messages]atomic.Bool
	var resumed atomic.Bool
	var atWork atomic.Int64
	blocked, unblock := context.WithCancel(t.Context())
	defer q.consume(q.client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		n, _ := strconv.Atoi(string(m.Value))
		switch {
		case n >= 10 && !handled[n-10].Load():
			t.Errorf("%d comes before %d is done", n, n-10)
		case n >= messages/2 && !resumed.Load():
			t.Errorf("%d comes while the group is paused", n)
		case n%7 == 0 && m.Attempt == 1:
			return pulsemq.RetryAfter(100*time.Millisecond, errors.New("not yet"))
		case n >= messages/4:
			atWork.Add(1)
			<-blocked.Done()
		}
		handled[n].Store(true)
		q.ack(ctx, m)
		return nil
	}, pulsemq.QueueConcurrency(16))()
	defer unblock()
	wantLimit := func() {
		processtest.Eventually(t, func() bool {
			return q.heldBy(pulsemq.QueueHoldConcurrency) == inFlight && atWork.Load() >= inFlight
		})
	}

	q.send(0, messages/2, 0)
	wantLimit()
	killed := killLeader()
	wantLimit()
	unblock()
	killed.Start()
	settled(t, q.client)

	q.must(admin.PauseQueue(within(t), "q"))
	q.heldBy(pulsemq.QueueHoldPaused)
	killLeader()
	q.send(messages/2, messages, 0)
	if leased := q.heldBy(pulsemq.QueueHoldPaused); leased > 0 {
		t.Fatalf("%d are leased while the group is paused", leased)
	}
	resumed.Store(true)
	q.must(admin.ResumeQueue(within(t), "q"))
	settled(t, q.client)
	for n := range handled {
		if !handled[n].Load() {
			t.Errorf("%d was never handled", n)
		}
	}
}

// The worker has left its partitions by the time their leader stops, so no push tells it of the new one.
func TestClusterClosingWorkerKeepsItsJobsWhenTheirLeaderStops(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	client := connect(t, nodes[0])
	if _, err := client.Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: "jobs", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	sendTo(t, client, "jobs", []uint32{0, 1, 2}, 1)
	q, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueConcurrency(3))
	if err != nil {
		t.Fatal(err)
	}
	var running atomic.Int64
	ctx, stopped, results := within(t), make(chan struct{}), make(chan error, 4)
	go func() {
		_ = q.Handle(ctx, func(_ context.Context, m *pulsemq.QueueMessage) error {
			running.Add(1)
			<-stopped
			results <- m.Ack().Wait(ctx)
			return nil
		})
	}()
	processtest.Eventually(t, func() bool { return running.Load() == 3 })
	go func() { results <- q.Close(ctx) }()
	_, _ = q.Poll(ctx) // returns once the worker is closing
	nodes[1].Stop()
	close(stopped)
	for range cap(results) {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
}
