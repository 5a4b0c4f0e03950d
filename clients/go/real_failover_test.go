package pulsemq_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Each node in turn is killed or stopped under a producer, a consumer group and a queue group. They
// go on by themselves: every record lies where it was acknowledged, the group gets each once and in
// order, and no job comes again after its acknowledgement.
func TestClusterFailover(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	f := beginFailover(t, connect(t, nodes[0]))
	defer f.stop()
	crash, stop := (*processtest.Node).Crash, (*processtest.Node).Stop
	for i, end := range []func(*processtest.Node){crash, crash, stop, crash} {
		n := nodes[i%len(nodes)]
		end(n)
		f.movesOn("the end of a node")
		n.Start()
		f.movesOn("its return")
	}
}

const failoverPartitions = 6

type failover struct {
	t      *testing.T
	client *pulsemq.Client
	stop   func()

	sent, read, worked [failoverPartitions]atomic.Int64
	longest            atomic.Int64 // that a record took, nanoseconds
	jobs               sync.Map     // acknowledged, by partition and offset
}

// beginFailover has producers and both kinds of groups work until stop.
func beginFailover(t *testing.T, client *pulsemq.Client) *failover {
	f := &failover{t: t, client: client}
	if _, err := f.client.Admin().CreateTopic(within(t),
		pulsemq.TopicSpec{Name: "orders", Partitions: failoverPartitions,
			Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var users sync.WaitGroup
	f.stop = func() { cancel(); users.Wait() }
	t.Cleanup(f.stop)
	for number := range uint32(failoverPartitions) {
		users.Go(func() { f.produce(ctx, number) })
	}
	users.Go(func() { f.consume(ctx) })
	users.Go(func() { f.work(ctx) })

	f.movesOn("the start")
	return f
}

// movesOn waits until both groups have had records of every partition that are not sent yet.
func (f *failover) movesOn(after string) {
	f.t.Helper()
	ctx := within(f.t)
	for i := range failoverPartitions {
		for goal := f.sent[i].Load() + 2; f.read[i].Load() < goal || f.worked[i].Load() < goal; {
			if ctx.Err() != nil || f.t.Failed() {
				f.t.Fatalf("after %s partition %d stands at %d sent, %d read, %d worked", after, i,
					f.sent[i].Load(), f.read[i].Load(), f.worked[i].Load())
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
	f.t.Logf("%s: a record took up to %v", after, time.Duration(f.longest.Swap(0)))
}

// ended says whether a user is to stop, and fails the test unless that is because it is over.
func (f *failover) ended(ctx context.Context, who string, err error) bool {
	if err != nil && ctx.Err() == nil {
		f.t.Errorf("%s: %v", who, err)
	}
	return err != nil
}

// produce sends records whose values are the offsets that they have to get.
func (f *failover) produce(ctx context.Context, number uint32) {
	p, err := f.client.NewProducer()
	if f.ended(ctx, "producer", err) {
		return
	}
	defer p.Close(ctx)
	for n := int64(0); ; n = f.sent[number].Add(1) {
		began := time.Now()
		result, err := p.Send(ctx, &pulsemq.Message{Topic: "orders",
			Partition: pulsemq.PartitionNumber(number), Value: strconv.AppendInt(nil, n, 10)})
		if f.ended(ctx, "producer", err) {
			return
		}
		if result.Offset != n {
			f.t.Errorf("record %d of partition %d has offset %d", n, number, result.Offset)
			return
		}
		f.longest.Store(max(f.longest.Load(), int64(time.Since(began))))
		for f.worked[number].Load() < n-20 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
}

func (f *failover) consume(ctx context.Context) {
	g, err := f.client.NewGroupConsumer("billing", pulsemq.GroupTopics("orders"))
	if f.ended(ctx, "group", err) {
		return
	}
	defer g.Close(ctx)
	for r, err := range g.Records(ctx) {
		if f.ended(ctx, "group", err) {
			return
		}
		want := f.read[r.Partition].Add(1) - 1
		if r.Offset != want || string(r.Value) != strconv.FormatInt(want, 10) {
			f.t.Errorf("partition %d: the group gets %s at offset %d, want %d", r.Partition,
				r.Value,
				r.Offset, want)
			return
		}
		g.Ack(r)
	}
}

func (f *failover) work(ctx context.Context) {
	q, err := f.client.NewQueueConsumer("shipping", pulsemq.QueueTopics("orders"),
		pulsemq.QueuePrefetch(256))
	if f.ended(ctx, "queue", err) {
		return
	}
	defer q.Close(ctx)
	for m, err := range q.Messages(ctx) {
		if f.ended(ctx, "queue", err) {
			return
		}
		job := [2]int64{int64(m.Partition), m.Offset}
		acknowledged, seen := f.jobs.LoadOrStore(job, false)
		if acknowledged.(bool) {
			f.t.Errorf("job %v comes again after its acknowledgement", job)
		}
		if !seen {
			f.worked[m.Partition].Add(1)
		}
		outcome := m.Ack()
		go func() { f.jobs.CompareAndSwap(job, false, outcome.Wait(ctx) == nil) }()
	}
}

// Jobs that are in hand while their leader stops are acknowledged at the next one.
func TestClusterJobsOutliveTheirLeader(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	client := connect(t, nodes[0])
	// However slow the machine is, the next leader waits for the member.
	if _, err := client.Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: "jobs",
		Partitions: 3, Config: map[string]string{"queue.backoff.ms": "20s"}}); err != nil {
		t.Fatal(err)
	}
	sendTo(t, client, "jobs", []uint32{0, 1, 2}, 2)
	q, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"),
		pulsemq.QueueConcurrency(6), pulsemq.QueuePrefetch(6))
	if err != nil {
		t.Fatal(err)
	}
	var inHand, acknowledged atomic.Int64
	stopped := make(chan struct{})
	ctx, cancel := context.WithCancel(within(t))
	var worker sync.WaitGroup
	defer worker.Wait()
	defer cancel()
	worker.Go(func() {
		_ = q.Handle(ctx, func(_ context.Context, m *pulsemq.QueueMessage) error {
			inHand.Add(1)
			select {
			case <-stopped:
			case <-ctx.Done():
			}
			if err := m.Ack().Wait(ctx); err != nil {
				t.Errorf("partition %d, offset %d: %v", m.Partition, m.Offset, err)
			}
			acknowledged.Add(1)
			return nil
		})
	})
	processtest.Eventually(t, func() bool { return inHand.Load() >= 6 })
	nodes[1].Stop()
	close(stopped)
	processtest.Eventually(t, func() bool { return acknowledged.Load() >= 6 })
}
