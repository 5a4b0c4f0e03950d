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
// [GroupConcurrency] partitions at once. A message is finished only when its handler returns nil.
// A canceled call that has outlasted [GroupMaxPollInterval] may overlap with later calls for its partition.
//
// If a handler returns an error or panics, Handle waits for the other running handlers and returns that error. The
// message is redelivered to the next Handle or to the partition's next consumer. To skip a message, return nil.
//
// A call includes the messages that it passes to [Producer.SendAsync] with the handler's context. The next call starts at
// once, but the message is finished only when those sends have ended. If one without a callback fails, the call has failed.
//
// When ctx is done or the consumer is closed, Handle starts no more handlers and waits for the running ones. Their
// contexts are canceled only if the partition moves to another consumer, or if Close runs out of time. In the
// latter case, Handle returns without waiting any longer.
//
// Temporary errors, skipped offsets and deleted topics are logged, and Handle continues. It returns nil if the consumer
// was closed or has reached the end with [ConsumerStopAtEnd], and the error of ctx when ctx is done. Whatever it returns, call
// Close to commit the processed messages and leave the group. In manual mode, you also ack or commit them; see [GroupAutoCommit].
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
	if err := g.beginHandling(); err != nil {
		return err
	}
	defer g.endHandling()
	l := &handlerLoop{group: g, batches: batches, handler: handler, taking: make(chan struct{}, 1)}
	l.ctx, l.stop = context.WithCancel(ctx)
	defer l.stop()
	select {
	case <-l.start():
	case <-g.gaveUp:
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if l.failure != nil {
		return l.failure
	}
	return ctx.Err()
}

// start starts the loop's goroutines. The returned channel is closed when they have ended, and so have their sends.
func (l *handlerLoop) start() <-chan struct{} {
	g, over := l.group, make(chan struct{})
	var running sync.WaitGroup
	for range g.config.concurrency {
		running.Go(l.run)
	}
	go func() {
		defer close(over)
		running.Wait()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.atHand.moved.waitWhile(context.Background(), &g.mu, func() bool { return g.atHand.waiting.count > 0 })
	}()
	return over
}

// beginHandling records that a handler loop starts. It fails if one is running, or if an earlier read has open records.
func (g *GroupConsumer) beginHandling() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := &g.atHand
	if h.handling {
		return errHandling
	}
	g.putBackLeft()
	if p := g.firstBusy(); p != nil && !g.closed {
		return g.failUnacked(p, "before the next read")
	}
	h.handling, h.last, h.due = true, lastRead{}, 0
	h.away(false)
	return nil
}

// endHandling gives back the records that failed calls have left open.
func (g *GroupConsumer) endHandling() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.giveAllBack()
	g.atHand.handling = false
	g.atHand.away(false)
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
	size := 1
	if l.batches {
		size = len(records)
	}
	// Each call has its own context, so that a late send doesn't count for the next call.
	calls := make([]handlerCall, len(records)/size)
	var sends []callSends // one allocation for the remaining calls, once the handler is known to send
	handled := 0
	defer func() {
		g.reader.putBack(&turn.taken, handled)
		g.endTurn(turn, l.batches, handled, time.Since(turn.began))
	}()
	var pending *callSends // of the call that has just returned
	for i := 0; ; i++ {
		n := size
		if i == len(calls) || l.ctx.Err() != nil || pending != nil && pending.hasFailed() {
			n = 0
		}
		begun := g.nextCall(turn, pending, handled, n)
		if pending.whenEnded(l); !begun {
			return
		}
		calls[i].Context, handled = turn.ctx, handled+size
		if len(sends) > 0 {
			calls[i].prepared, sends = &sends[0], sends[1:]
		}
		var ok bool
		if pending, ok = l.call(turn, &calls[i], records[handled-size:handled:handled]); !ok {
			return
		}
		if pending != nil && sends == nil {
			sends = make([]callSends, len(calls)-i-1)
		}
		if pending.succeeded() {
			pending = nil
		}
	}
}

var errHandlerExited = errors.New("the handler ended its goroutine")

// call runs the handler once, and reports whether it returned nil. If sends is nil, the handler has sent nothing.
func (l *handlerLoop) call(turn *handlerTurn, call *handlerCall, records []Record) (sends *callSends, ok bool) {
	err := errHandlerExited
	defer func() {
		if sends = call.end(); err == nil {
			return
		}
		if turn.ctx.Err() == nil {
			l.failCall(turn.current, err)
			l.group.giveCallBack(turn.current)
		}
		sends.whenEnded(noWaiter{})
	}()
	err = l.handler(call, records)
	return nil, err == nil
}

// failCall ends the loop with the error of a call.
func (l *handlerLoop) failCall(c callRecords, err error) {
	l.fail(fmt.Errorf("pulsemq: group %q: the handler failed at offset %d of topic %q partition %d: %w",
		l.group.group, c.base, c.part.key.topic, c.part.key.number, err))
}

// sendsEnded finishes the records of calls that have waited for their sends, or ends the loop if one has failed.
func (l *handlerLoop) sendsEnded(calls []*callSends) {
	for _, sends := range calls {
		if sends.hasFailed() {
			l.failCall(sends.records, sends.err())
		}
	}
	g := l.group
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, sends := range calls {
		if !sends.hasFailed() {
			g.finishCall(sends.records)
		}
		sends.records.part.waiting--
		g.atHand.waiting.remove(sends.ticket)
	}
	g.atHand.moved.fire()
}
