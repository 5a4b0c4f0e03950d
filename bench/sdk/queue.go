package sdk

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// acksMax limits a worker's acknowledgments in flight.
const acksMax = 1 << 14

// Queue is a queue group whose workers acknowledge each message individually.
type Queue struct {
	members
	workers    []worker
	deliveries *ledger.Deliveries
	acked      atomic.Int64
}

// worker is a member of a queue group. Its tally belongs to the goroutine that waits for
// acknowledgments, and its other fields to the polling goroutine.
type worker struct {
	*member
	queue *pulsemq.QueueConsumer
	acks  chan ack
}

// ack is an acknowledgment in flight.
type ack struct {
	settling *pulsemq.QueueOutcome
	bytes    int
	at       int64 // on the run's clock
}

// OpenQueue resets the group's offsets to the start of the run, and joins its workers.
func OpenQueue(ctx context.Context, spec ConsumersSpec) (*Queue, error) {
	q := &Queue{members: members{spec: spec}, deliveries: ledger.NewDeliveries(spec.From)}
	options := []pulsemq.QueueOption{pulsemq.QueueTopics(spec.Topic), pulsemq.QueueClientName("pulsebench")}
	if spec.Prefetch > 0 {
		options = append(options, pulsemq.QueuePrefetch(spec.Prefetch))
	}
	return q, q.open(ctx, spec.Consumers, func(i int, m *member) error {
		if i == 0 {
			if err := beginQueue(ctx, m.client, spec); err != nil {
				return err
			}
		}
		queue, err := m.client.NewQueueConsumer(spec.Group, options...)
		if err == nil {
			q.workers, m.close = append(q.workers, worker{m, queue, make(chan ack, acksMax)}), queue.Close
		}
		return err
	})
}

// joinCheck is the time between checks on a joining worker.
const joinCheck = 5 * time.Millisecond

// beginQueue resets the group's offsets. A worker first joins and leaves to create the group,
// because setting offsets for an unknown group would create a consumer group, and a queue
// group must already consume the topic.
func beginQueue(ctx context.Context, client *pulsemq.Client, spec ConsumersSpec) error {
	first, err := client.NewQueueConsumer(spec.Group, pulsemq.QueueTopics(spec.Topic),
		pulsemq.QueueStart(pulsemq.StartLatest()))
	if err != nil {
		return err
	}
	for begun := false; !begun && err == nil; {
		look, stop := context.WithTimeout(ctx, joinCheck)
		_, err = first.Poll(look) // the seek below resets any job that this returns
		stop()
		if about := (*pulsemq.PartitionError)(nil); errors.As(err, &about) ||
			errors.Is(err, context.DeadlineExceeded) {
			err = ctx.Err()
		}
		if err == nil && len(first.Assignment()) > 0 {
			var partitions []pulsemq.QueuePartition
			partitions, err = client.Admin().DescribeQueueIn(ctx, spec.Group, spec.Topic)
			begun = len(partitions) > 0
		}
	}
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), closeWait)
	defer stop()
	if err := errors.Join(err, first.Close(closing)); err != nil {
		return err
	}
	return seek(ctx, client, spec)
}

// Run runs the workers until everything is acknowledged. Without end offsets, it runs until ctx is
// done.
func (q *Queue) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Acknowledgments that are in flight at the end are still awaited.
	waiting, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(closeWait, stop) })()
	var running sync.WaitGroup
	for _, m := range q.workers {
		running.Go(func() {
			defer close(m.acks)
			if err := q.poll(ctx, m); ctx.Err() == nil {
				cancel(err)
			}
		})
		running.Go(func() {
			for a := range m.acks {
				q.await(waiting, m, a, cancel)
			}
		})
	}
	if q.records > 0 {
		running.Go(func() {
			watchStall(ctx, cancel, &q.acked, fmt.Sprintf("queue group %q", q.spec.Group),
				q.records)
		})
	}
	running.Wait()
	if q.spec.To != nil {
		q.deliveries.Holes(q.spec.To, q.spec.Account.Hole)
	}
	if err := context.Cause(ctx); err != nil && !errors.Is(err, load.ErrEnough) {
		return err
	}
	return nil
}

// poll receives and acknowledges messages. It returns the error that stopped it.
func (q *Queue) poll(ctx context.Context, m worker) error {
	for {
		message, err := m.queue.Poll(ctx)
		if err != nil {
			return err
		}
		now := q.spec.Clock()
		at := ledger.Position{Partition: message.Partition, BaseOffset: message.Offset}
		switch {
		case !q.deliveries.Knows(at):
			return fmt.Errorf("partition %d of topic %q: offset %d was delivered, but is not part of this run",
				at.Partition, q.spec.Topic, at.BaseOffset)
		case q.deliveries.Deliver(at):
			q.verify(m.member, message.Value, at, now)
		default:
			q.spec.Account.Again(at, 1)
		}
		m.acks <- ack{message.Ack(), len(message.Value), now}
	}
}

// await waits until an acknowledgement is on the broker's disk.
func (q *Queue) await(ctx context.Context, m worker, a ack, cancel context.CancelCauseFunc) {
	if err := a.settling.Wait(ctx); err != nil {
		if code, ok := proto.CodeOf(err); ok {
			m.tally.Reject(code)
		}
		return
	}
	now := q.spec.Clock()
	m.tally.Records.Add(1)
	m.tally.Requests++
	m.tally.Bytes += int64(a.bytes)
	m.tally.Last = now
	load.Record(m.tally.Latency, now-a.at)
	if n := q.acked.Add(1); q.records > 0 && n == q.records {
		cancel(load.ErrEnough)
	}
}
