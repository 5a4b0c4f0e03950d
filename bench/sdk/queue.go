package sdk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// acksMax limits a worker's acknowledgments in flight.
const acksMax = 1 << 14

// QueueSpec configures the workers of a queue group.
type QueueSpec struct {
	Brokers string
	Version string
	Topic   string
	Queue   string // the group's name
	Members int
	// messages leased to each worker at a time; 0 uses the SDK's default
	Prefetch int
	From     []int64 // start offset by partition; its length is the partition count
	To       []int64 // end offset by partition; nil runs until stopped
	Account  load.Account
	Filler   []byte // the expected value after the mark; nil if unknown
	EndToEnd bool
	Clock    load.Clock
}

// Queue is a queue group whose workers acknowledge each message individually. Each has its own
// client.
type Queue struct {
	spec       QueueSpec
	members    []*queueMember
	deliveries *ledger.Deliveries
	records    int64 // to acknowledge; 0 is unlimited
	acked      atomic.Int64
}

// queueMember is a worker. Unless noted, its fields belong to the polling goroutine.
type queueMember struct {
	client  *pulsemq.Client
	queue   *pulsemq.QueueConsumer
	latency *hdrhistogram.Histogram // end to end
	foreign int64
	acks    chan ack

	tally *load.Tally // of the goroutine that waits for acknowledgements
}

// ack is an acknowledgment in flight.
type ack struct {
	settling *pulsemq.Settling
	bytes    int
	at       int64 // on the run's clock
}

// OpenQueue resets the group's offsets to the start of the run, and joins its workers.
func OpenQueue(ctx context.Context, spec QueueSpec) (_ *Queue, err error) {
	q := &Queue{spec: spec, deliveries: ledger.NewDeliveries(spec.From)}
	defer func() {
		if err != nil {
			q.Close()
		}
	}()
	for p := range spec.To {
		q.records += max(spec.To[p]-spec.From[p], 0)
	}
	for i := range spec.Members {
		client, err := link.Connect(ctx, spec.Brokers, pulsemq.ClientName("pulsebench"),
			pulsemq.ClientVersion(spec.Version))
		if err != nil {
			return nil, err
		}
		q.members = append(q.members, &queueMember{client: client, tally: load.NewTally(),
			latency: load.NewLatency(), acks: make(chan ack, acksMax)})
		if i == 0 {
			if err := beginQueue(ctx, client, spec); err != nil {
				return nil, err
			}
		}
	}
	for _, m := range q.members {
		options := []pulsemq.QueueOption{pulsemq.QueueTopics(spec.Topic),
			pulsemq.QueueClientName("pulsebench")}
		if spec.Prefetch > 0 {
			options = append(options, pulsemq.QueuePrefetch(spec.Prefetch))
		}
		if m.queue, err = m.client.NewQueueConsumer(spec.Queue, options...); err != nil {
			return nil, err
		}
	}
	return q, nil
}

// joinCheck is the time between checks on a joining worker.
const joinCheck = 5 * time.Millisecond

// beginQueue resets the group's offsets. A worker first joins and leaves to create the group,
// because setting offsets for an unknown group would create a consumer group.
func beginQueue(ctx context.Context, client *pulsemq.Client, spec QueueSpec) error {
	first, err := client.NewQueueConsumer(spec.Queue, pulsemq.QueueTopics(spec.Topic),
		pulsemq.QueueStartNone())
	if err != nil {
		return err
	}
	for len(first.Assignment()) == 0 && err == nil {
		look, stop := context.WithTimeout(ctx, joinCheck)
		_, err = first.Poll(look)
		stop()
		if about := (*pulsemq.PartitionError)(nil); errors.As(err, &about) ||
			errors.Is(err, context.DeadlineExceeded) {
			err = ctx.Err()
		}
	}
	closing, stop := context.WithTimeout(context.WithoutCancel(ctx), closeWait)
	defer stop()
	if err := errors.Join(err, first.Close(closing)); err != nil {
		return err
	}
	return seek(ctx, client, spec.Queue, spec.Topic, spec.From)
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
	for _, m := range q.members {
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
			watchStall(ctx, cancel, &q.acked, fmt.Sprintf("queue group %q", q.spec.Queue),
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
func (q *Queue) poll(ctx context.Context, m *queueMember) error {
	for {
		message, err := m.queue.Poll(ctx)
		if err != nil {
			return err
		}
		now := q.spec.Clock()
		at := ledger.Place{Partition: message.Partition, BaseOffset: message.Offset}
		switch {
		case !q.deliveries.Knows(at):
			return fmt.Errorf("partition %d of topic %q: offset %d was delivered, but is not part of this run",
				at.Partition, q.spec.Topic, at.BaseOffset)
		case q.deliveries.Deliver(at):
			q.record(m, message, at, now)
		default:
			q.spec.Account.Again(at, 1)
		}
		m.acks <- ack{message.Ack(), len(message.Value), now}
	}
}

// record verifies a message.
func (q *Queue) record(m *queueMember, message *pulsemq.QueueMessage, at ledger.Place, now int64) {
	mark, ok := payload.ReadMark(message.Value)
	if !ok {
		m.foreign++
		return
	}
	if mark.Index != 0 || !q.spec.Account.Find(mark, at) {
		return
	}
	if q.spec.Filler != nil && !bytes.Equal(message.Value[payload.MarkBytes:], q.spec.Filler) {
		q.spec.Account.Damage(at, "the record's value differs from what was sent")
	}
	if q.spec.EndToEnd {
		load.Record(m.latency, now-mark.Sent)
	}
}

// await waits until an acknowledgement is on the broker's disk.
func (q *Queue) await(ctx context.Context, m *queueMember, a ack, cancel context.CancelCauseFunc) {
	if err := a.settling.Wait(ctx); err != nil {
		if code, ok := proto.CodeOf(err); ok {
			m.tally.Refuse(code)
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

// Tally returns the combined statistics. Latency is from receiving a message until its
// acknowledgment is on disk.
func (q *Queue) Tally() *load.Tally {
	sum := load.Merge(q.Tallies())
	if q.spec.EndToEnd {
		sum.EndToEnd = load.NewLatency()
		for _, m := range q.members {
			sum.EndToEnd.Merge(m.latency)
		}
	}
	return sum
}

// Tallies returns each worker's statistics.
func (q *Queue) Tallies() []*load.Tally {
	var tallies []*load.Tally
	for _, m := range q.members {
		tallies = append(tallies, m.tally)
	}
	return tallies
}

// Foreign is the number of messages that no run of this program sent.
func (q *Queue) Foreign() (n int64) {
	for _, m := range q.members {
		n += m.foreign
	}
	return n
}

// Close stops the workers concurrently, and closes their clients.
func (q *Queue) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	var closing sync.WaitGroup
	for _, m := range q.members {
		closing.Go(func() {
			if m.queue != nil {
				_ = m.queue.Close(ctx) // an error does not affect the result
			}
			m.client.Close()
		})
	}
	closing.Wait()
}
