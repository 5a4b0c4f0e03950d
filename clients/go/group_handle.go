package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"
)

// Handle calls a handler for each message. It handles a partition's messages in order, one at a time, and up to
// [GroupConcurrency] partitions at once. A message counts as processed only when its handler returns nil.
// A canceled call that has outlasted [GroupMaxPollInterval] may overlap with later calls for its partition.
//
// If a handler returns an error or panics, Handle waits for the other running handlers and returns that error. The
// message is redelivered to the next Handle or to the partition's next consumer. To skip a message, return nil.
//
// When ctx is done or the consumer is closed, Handle starts no more handlers and waits for the running ones. Their
// contexts are canceled only if the partition moves to another consumer, or if Close runs out of time. In the
// latter case, Handle returns without waiting any longer.
//
// Temporary errors, skipped offsets and deleted topics are logged, and Handle continues. It returns nil if the consumer
// was closed or has reached the end with [ConsumerStopAtEnd], and the error of ctx when ctx is done. Whatever it returns, call
// Close to commit the processed messages and leave the group.
func (g *GroupConsumer) Handle(ctx context.Context, handle func(context.Context, *Record) error) error {
	tracer := g.client.config.tracer
	return g.handle(ctx, false, func(ctx context.Context, records []Record) (err error) {
		if tracer != nil {
			var end func(error)
			ctx, end = tracer.Process(ctx, g.group, &records[0])
			defer func() { end(err) }()
		}
		defer g.failOnPanic("a group's handler", &err)
		return handle(ctx, &records[0])
	})
}

// HandleBatches is like [GroupConsumer.Handle], but calls the handler with the buffered messages of one partition,
// as [GroupConsumer.Poll] returns them. [ConsumerPollRecords] limits their number. If the handler fails, the whole
// batch is redelivered.
func (g *GroupConsumer) HandleBatches(ctx context.Context, handle func(context.Context, []Record) error) error {
	return g.handle(ctx, true, func(ctx context.Context, records []Record) (err error) {
		defer g.failOnPanic("a group's handler", &err)
		return handle(ctx, records)
	})
}

// failOnPanic turns the panic of a handler or callback into its error. It must be deferred directly.
func (g *GroupConsumer) failOnPanic(function string, err *error) {
	if cause := recover(); cause != nil {
		g.client.config.warn("pulsemq: "+function+" panicked", "group", g.group, "panic", cause,
			"stack", string(debug.Stack()))
		*err = fmt.Errorf("panic: %v", cause)
	}
}

// handlerLoop is one call of Handle or HandleBatches. Each of its goroutines takes a partition's records and handles them.
type handlerLoop struct {
	group   *GroupConsumer
	batches bool
	handler func(context.Context, []Record) error

	ctx  context.Context // ends when no more handlers may start
	stop context.CancelFunc

	// taking has an element while a goroutine polls, and until it has reserved its partition.
	taking chan struct{}

	failure error // the first one; the group's lock guards it
}

var errHandling = ErrInvalidRequest.Errorf("Handle or HandleBatches is already running on this consumer; to process partitions in parallel, set GroupConcurrency")

func (g *GroupConsumer) handle(ctx context.Context, batches bool, handler func(context.Context, []Record) error) error {
	if !g.setHandling(true) {
		return errHandling
	}
	defer g.setHandling(false)
	l := &handlerLoop{group: g, batches: batches, handler: handler, taking: make(chan struct{}, 1)}
	l.ctx, l.stop = context.WithCancel(ctx)
	defer l.stop()
	var running sync.WaitGroup
	for range g.config.concurrency {
		running.Go(l.run)
	}
	select {
	case <-done(&running):
	case <-g.gaveUp:
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if l.failure != nil {
		return l.failure
	}
	return ctx.Err()
}

// setHandling records that a handler loop starts or ends. It returns false if that changes nothing.
func (g *GroupConsumer) setHandling(handling bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.atHand.handling == handling {
		return false
	}
	g.atHand.handling = handling
	g.atHand.away(false)
	return true
}

func (g *GroupConsumer) isHandling() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.atHand.handling
}

func (l *handlerLoop) run() {
	for {
		turn, err := l.next()
		switch {
		case err == nil:
			l.process(turn)
		case errors.Is(err, ErrClosed), errors.Is(err, ErrEndOfLog), l.ctx.Err() != nil && errors.Is(err, l.ctx.Err()):
			return
		case !l.survives(err):
			l.fail(err)
			return
		}
	}
}

// next waits for records of a partition that no handler has, and reserves that partition.
func (l *handlerLoop) next() (*handlerTurn, error) {
	l.taking <- struct{}{}
	defer func() { <-l.taking }()
	t, err := l.group.take(l.ctx, true)
	if err != nil {
		return nil, err
	}
	return l.group.beginTurn(l.ctx, t), nil
}

// survives reports whether reading continues after an error without a decision by the application. Most such
// errors are already in the log, and it logs the others.
func (l *handlerLoop) survives(err error) bool {
	e, ok := errors.AsType[*PartitionError](err)
	if !ok {
		return loopContinues(err)
	}
	if !e.Stopped {
		l.group.client.config.warn("pulsemq: a partition continues at another offset", "group", l.group.group, "error", e)
	}
	return !e.Stopped || e.Temporary() || e.recovery() == recoveryByAssignment
}

// fail ends the loop with an error.
func (l *handlerLoop) fail(err error) {
	l.group.mu.Lock()
	defer l.group.mu.Unlock()
	if l.failure == nil {
		l.failure = err
	}
	l.stop()
}

// process calls the handler with a turn's records, until they are done or the turn must end early.
func (l *handlerLoop) process(turn *handlerTurn) {
	g, records := l.group, turn.taken.records
	began, size := time.Now(), 1
	if l.batches {
		size = len(records)
	}
	handled := 0
	defer func() { g.endTurn(turn, l.batches, handled, time.Since(began)) }()
	for ; handled < len(records); handled += size {
		overdue := handled > 0 && time.Since(began) >= turnTimeMax
		if overdue || l.ctx.Err() != nil || !g.beginCall(turn, handled, size) {
			g.reader.putBack(&turn.taken, handled)
			return
		}
		if !l.call(turn, records[handled:handled+size:handled+size]) {
			return
		}
	}
}

var errHandlerExited = errors.New("the handler ended its goroutine")

// call runs the handler once, and reports whether it succeeded.
func (l *handlerLoop) call(turn *handlerTurn, records []Record) bool {
	first := records[0].Offset // the handler may change the records
	err := errHandlerExited
	defer func() {
		if err != nil && turn.ctx.Err() == nil {
			key := turn.taken.key()
			l.fail(fmt.Errorf("pulsemq: group %q: the handler failed at offset %d of topic %q partition %d: %w",
				l.group.group, first, key.topic, key.number, err))
		}
		l.group.endCall(turn, first, err == nil)
	}()
	err = l.handler(turn.ctx, records)
	return err == nil
}
