package pulsemq_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// configuredQueue is queue group "q" with settings, on topic "t" of a broker with two shards.
type configuredQueue struct {
	queueRun
	broker *processtest.Node
	client *pulsemq.Client
}

func newConfiguredQueue(t *testing.T, partitions int, topic,
	group map[string]string) *configuredQueue {
	q := &configuredQueue{broker: processtest.Start(t, "broker.shards=2"),
		queueRun: queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}}
	q.client = connect(t, q.broker)
	queueTopic(t, q.client, partitions, topic)
	q.must(q.client.Admin().AlterQueue(within(t), "q", pulsemq.QueueChange{Set: group}))
	return q
}

func (q *configuredQueue) must(err error) {
	if q.t.Helper(); err != nil {
		q.t.Fatal(err)
	}
}

// send sends the numbers of a range, compressed, with the last digit as their key.
func (q *configuredQueue) send(from, to int, priority uint8) {
	ctx := within(q.t)
	p, err := q.client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionZstd))
	q.must(err)
	for i := from; i < to; i++ {
		value := []byte(strconv.Itoa(i))
		q.must(p.SendAsync(ctx, &pulsemq.Message{Topic: "t", Key: value[len(value)-1:],
			Value: value, Priority: priority}, nil))
	}
	q.must(p.Close(ctx))
}

func (q *configuredQueue) killAndStart() {
	q.broker.Crash()
	q.broker.Start()
}

// heldBy waits until something holds the group back, and returns how many records are leased.
func (q *configuredQueue) heldBy(hold pulsemq.QueueHold) (leased uint64) {
	q.t.Helper()
	var list []pulsemq.QueuePartition
	processtest.Eventually(q.t, func() bool {
		var err error
		list, err = q.client.Admin().DescribeQueue(within(q.t), "q")
		q.must(err)
		return slices.ContainsFunc(list, func(p pulsemq.QueuePartition) bool {
			return p.Hold == hold
		})
	})
	for _, p := range list {
		leased += p.Leased
	}
	return leased
}

func TestRealQueueKeepsTheOrderOfKeysThroughAKill(t *testing.T) {
	t.Parallel()
	const messages = 300
	q := newConfiguredQueue(t, 3, nil, map[string]string{"order": "key"})
	q.send(0, messages, 0)
	var handled [messages]atomic.Bool
	killed := make(chan struct{})
	handle := func(ctx context.Context, m *pulsemq.QueueMessage) error {
		n, _ := strconv.Atoi(string(m.Value))
		if n >= 10 && !handled[n-10].Load() {
			t.Errorf("%d comes before %d is done", n, n-10)
		}
		if n >= messages/2 {
			<-killed
		}
		if n%7 == 0 && m.Attempt == 1 {
			return errors.New("not yet")
		}
		handled[n].Store(true)
		q.ack(ctx, m)
		return nil
	}
	defer q.consume(q.client, handle, pulsemq.QueueConcurrency(16))()
	processtest.Eventually(t, func() bool { return q.done() > messages/3 })
	q.killAndStart()
	close(killed)
	settled(t, q.client)
	for n := range handled {
		if !handled[n].Load() {
			t.Errorf("%d was never handled", n)
		}
	}
}

func TestRealQueueKeepsItsLimitsThroughAKill(t *testing.T) {
	t.Parallel()
	q := newConfiguredQueue(t, 4, map[string]string{"queue.max.deliveries": "2"},
		map[string]string{"max.in.flight": "3", "max.rate": "500",
			"breaker.failure.percent": "100", "breaker.pause.ms": "1h"})
	admin := q.client.Admin()
	q.send(0, 300, 0)
	q.must(admin.PauseQueue(within(t), "q"))
	q.killAndStart()
	var repaired atomic.Bool
	var begun atomic.Int64
	blocked, unblock := context.WithCancel(within(t))
	defer q.consume(q.client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		begun.Add(1)
		if <-blocked.Done(); !repaired.Load() {
			return errors.New("the database is down")
		}
		q.ack(ctx, m)
		return nil
	}, pulsemq.QueueConcurrency(16))()
	defer unblock()
	if leased := q.heldBy(pulsemq.QueueHoldPaused); leased > 0 {
		t.Fatalf("%d are leased while the group is paused", leased)
	}
	q.must(admin.ResumeQueue(within(t), "q"))
	processtest.Eventually(t, func() bool { return begun.Load() >= 3 })
	if leased := q.heldBy(pulsemq.QueueHoldConcurrency); leased != 3 {
		t.Fatalf("%d are leased", leased)
	}
	unblock()
	q.heldBy(pulsemq.QueueHoldBreaker)
	repaired.Store(true)
	q.must(admin.AlterQueue(within(t), "q", pulsemq.QueueChange{
		Set: map[string]string{"breaker.pause.ms": "100"}, Unset: []string{"max.in.flight"}}))
	processtest.Eventually(t, func() bool { return q.done() == 300 }) // none has died
}

func TestRealUrgentMessagesOvertakeThroughAKill(t *testing.T) {
	t.Parallel()
	const backlog = 30_000
	q := newConfiguredQueue(t, 1, map[string]string{"queue.priorities": "2"},
		map[string]string{"max.rate": "100"}) // at which the backlog outlasts the test
	q.send(0, backlog, 0)
	for urgent := range 2 {
		if urgent > 0 {
			q.killAndStart()
		}
		q.send(backlog+urgent, backlog+urgent+1, 1)
		stop := q.consume(q.client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
			if q.deliver(m); m.Offset >= backlog {
				q.ack(ctx, m)
			}
			return nil
		})
		processtest.Eventually(t, func() bool { return q.done() > urgent })
		stop()
	}
}
