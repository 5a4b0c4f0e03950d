package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// drainWait limits the wait for late messages once a cluster is healthy. It covers several of JetStream's redeliveries.
const drainWait = 3 * time.Minute

// A flow is one producer and the consumers that each get all of its messages.
type flow struct {
	consumers []string // their names in the report
	// send returns when the broker has acknowledged the message. It is called concurrently.
	send func(ctx context.Context, number uint64) error
	// receive reports each delivery with the index of its consumer, until ctx is done.
	receive func(ctx context.Context, arrived func(consumer int, number uint64)) error
}

func (c hopClients) flow(name string) flow {
	return flow{
		consumers: []string{name},
		send: func(ctx context.Context, number uint64) error {
			message := make([]byte, recordBytes)
			binary.BigEndian.PutUint64(message[jobNumberAt:], number)
			return c.send(ctx, message)
		},
		receive: func(ctx context.Context, arrived func(int, uint64)) error {
			return c.receive(ctx, func(message []byte) { arrived(0, binary.BigEndian.Uint64(hopKey(message))) })
		},
	}
}

// traffic has a tracker for each consumer of some flows.
type traffic []*tracker

// withTraffic runs the flows at a fixed rate while it calls do. If a client fails, do's context ends.
func withTraffic(ctx context.Context, flows []flow, rate int, do func(context.Context, traffic) error) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var all traffic
	for _, fl := range flows {
		var trackers traffic
		for _, name := range fl.consumers {
			trackers = append(trackers, newTracker(name))
		}
		all = append(all, trackers...)
		running.Go(func() {
			err := fl.receive(ctx, func(consumer int, number uint64) { trackers[consumer].arrived(number, time.Now()) })
			fail(fmt.Errorf("%s: receive: %w", fl.consumers[0], cmp.Or(err, errors.New("the consumer has stopped"))))
		})
		running.Go(func() { fl.sendSteadily(ctx, rate, trackers, fail) })
	}
	err := do(ctx, all)
	return cmp.Or(context.Cause(ctx), err)
}

// sendSteadily sends each message from its own goroutine, so a slow send doesn't delay the next one.
func (fl flow) sendSteadily(ctx context.Context, rate int, trackers traffic, fail func(error)) {
	var sending sync.WaitGroup
	defer sending.Wait()
	began, interval := time.Now(), time.Second/time.Duration(rate)
	for number := uint64(0); sleep(ctx, time.Until(began.Add(time.Duration(number)*interval))) == nil; number++ {
		for _, t := range trackers {
			t.sent(number, time.Now())
		}
		sending.Go(func() {
			if err := fl.send(ctx, number); err != nil {
				fail(fmt.Errorf("%s: send: %w", fl.consumers[0], err))
				return
			}
			for _, t := range trackers {
				t.acked(number)
			}
		})
	}
}

// settle waits until all messages have been on time for a period. The cluster must be healthy, because
// messages that don't arrive count as lost.
func (tr traffic) settle(ctx context.Context, period time.Duration) error {
	healthy := time.Now()
	stalled, err := tr.awaitOnTime(ctx, period, period+drainWait)
	for _, t := range stalled {
		err = errors.Join(err, t.writeOff(healthy, time.Now()))
	}
	return err
}

// awaitOnTime waits until all messages have been on time for a period, but no longer than the limit. It
// returns the trackers that have late messages at the limit.
func (tr traffic) awaitOnTime(ctx context.Context, period, limit time.Duration) (stalled traffic, _ error) {
	const pollInterval = 100 * time.Millisecond
	lateSince := func(since time.Time) traffic {
		return slices.DeleteFunc(slices.Clone(tr), func(t *tracker) bool { return t.onTimeSince(since, time.Now()) })
	}
	began := time.Now()
	if err := sleep(ctx, min(period, limit)); err != nil {
		return nil, err
	}
	for len(lateSince(time.Now().Add(-period))) > 0 {
		if time.Since(began) >= limit {
			return lateSince(time.Now().Add(-lateAfter)), nil
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
