package sdk

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/cpu"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// closeTimeout limits the wait for outstanding results.
const closeTimeout = 60 * time.Second

// blockedAbove is how long SendAsync must take to count as waiting for room in the SDK's buffer.
const blockedAbove = int64(time.Millisecond)

// producer sends records from one goroutine. The SDK reports their results on other goroutines.
type producer struct {
	spec     ProducersSpec
	number   int
	stream   *ledger.Stream
	budget   *load.Budget // in records; shared by all producers
	client   *pulsemq.Client
	producer *pulsemq.Producer
	tally    *load.Tally
	fullAt   int64       // when SendAsync last waited for room
	failed   atomic.Bool // err is set

	// The sender reads the fields above for each record, while the callbacks write those below.
	_ cpu.CacheLinePad

	mu   sync.Mutex // guards idle, err, and the tally except for its atomic counters and delays
	idle []*pending
	err  error
}

// pending is a record that awaits its result. It is reused, so the callback does not allocate.
type pending struct {
	owner   *producer
	counter uint64
	due     int64
	done    func(pulsemq.Result, error)
}

// connectProducer creates a separate client, so that producers do not share connections.
func connectProducer(ctx context.Context, spec ProducersSpec, number int, budget *load.Budget) (*producer, error) {
	client, err := connect(ctx, spec.Brokers)
	if err != nil {
		return nil, err
	}
	options := []pulsemq.ProducerOption{pulsemq.ProducerCompression(spec.Compression)}
	if spec.BatchRecords > 0 {
		options = append(options, pulsemq.ProducerBatchRecords(spec.BatchRecords))
	}
	if spec.InFlight > 0 {
		options = append(options, pulsemq.ProducerInFlight(spec.InFlight))
	}
	p := &producer{spec: spec, number: number, stream: spec.Ledger.Stream(number), budget: budget,
		client: client, tally: load.NewTally(), fullAt: -1}
	if p.producer, err = client.NewProducer(options...); err != nil {
		client.Close()
		return nil, err
	}
	return p, nil
}

// run sends until the schedule or the budget ends, and waits for every result.
func (p *producer) run(ctx context.Context, pace load.Pace) error {
	schedule := pace.Schedule(p.number)
	sendErr := p.send(ctx, &schedule)
	closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	closeErr := p.producer.Close(closeCtx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if sendErr == nil && !schedule.Over(p.spec.Clock()) {
		return errors.Join(p.err, closeErr) // the record limit was reached first
	}
	now := p.spec.Clock()
	schedule.Late(now, func(due int64) {
		p.tally.Unsent++
		p.tally.Delayed(due, now, p.fullAt)
		load.Record(p.tally.Latency, now-due)
	})
	return errors.Join(p.err, sendErr, closeErr)
}

func (p *producer) send(ctx context.Context, schedule *load.Schedule) error {
	message := pulsemq.Message{Topic: p.spec.Topic, Value: payload.NewValue(p.spec.RecordBytes, 0)}
	var free []*pending
	next := 0 // records are reused in order, so that the CPU can prefetch them
	for sentAt := int64(-1); ; {
		now := schedule.Clamp(p.spec.Clock())
		if sentAt >= 0 && now-sentAt > blockedAbove {
			p.fullAt = now
		}
		sentAt = -1
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if schedule.Over(now) {
			return nil
		}
		due, ready := schedule.Next(now)
		if !ready {
			if at, more := schedule.Wake(now); more {
				time.Sleep(time.Duration(at - now))
			} else {
				time.Sleep(time.Millisecond) // the end is near
			}
			continue
		}
		if !p.budget.Take() {
			return nil
		}
		schedule.Sent()
		if due < now {
			p.tally.Delayed(due, now, p.fullAt)
		}
		sentAt = now
		if p.failed.Load() {
			return nil // run reports it
		}
		if next == len(free) {
			free, next = p.refill(free[:0]), 0
		}
		waiting := free[next]
		next++
		waiting.counter, waiting.due = p.stream.Send(), due
		mark := payload.Mark{Records: 1, Run: p.spec.Run, Producer: uint32(p.number),
			Counter: waiting.counter, Sent: due}
		mark.Put(message.Value)
		if err := p.producer.SendAsync(ctx, &message, waiting.done); err != nil {
			return err
		}
	}
}

// refill exchanges an empty list for all the idle records, or for a new one if none is idle. Taking them
// one at a time would make the sender compete with the callbacks for the lock.
func (p *producer) refill(empty []*pending) (free []*pending) {
	p.mu.Lock()
	free, p.idle = p.idle, empty
	p.mu.Unlock()
	if len(free) == 0 {
		waiting := &pending{owner: p}
		waiting.done = waiting.result
		free = append(free, waiting)
	}
	return free
}

// result handles a record's result.
func (w *pending) result(r pulsemq.Result, err error) {
	p := w.owner
	now := p.spec.Clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	counter, due := w.counter, w.due
	p.idle = append(p.idle, w)
	if err != nil {
		code, known := proto.CodeOf(err)
		p.tally.Reject(code)
		if !known || !code.Retriable() {
			p.err = fmt.Errorf("a record was not stored: %w", err)
			p.failed.Store(true)
		}
		p.budget.Return()
		return
	}
	if r.Offset == pulsemq.OffsetUnknown {
		p.stream.Expect(counter)
	} else {
		p.stream.Ack(counter, ledger.Position{Partition: r.Partition, BaseOffset: r.Offset})
	}
	load.Record(p.tally.Latency, now-due)
	p.tally.Records.Add(1)
	p.tally.Requests++
	p.tally.Bytes += int64(p.spec.RecordBytes)
	p.tally.Durability = min(p.tally.Durability, r.Durability)
	p.tally.Last = max(p.tally.Last, now)
}
