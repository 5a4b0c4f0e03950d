package pulsemq

import (
	"context"
	"time"
)

// A Tracer observes a client's producers and consumers. Package otel implements it for
// OpenTelemetry. Its methods and the functions that they return are called from several goroutines,
// and must neither block nor call the client.
type Tracer interface {
	// Send is called before a message is buffered. It returns the headers that replace the
	// message's own, and a function that receives the result.
	Send(ctx context.Context, m *Message) ([]Header, func(Result, error))

	// Receive is called with the result of a Consumer or GroupConsumer poll and its start time. The
	// records are from one partition. For a Consumer, group is empty.
	Receive(ctx context.Context, group string, began time.Time, records []Record)

	// Process is called before QueueConsumer.Handle or GroupConsumer.Handle runs a handler. The handler
	// receives the returned context.
	Process(ctx context.Context, group string, r *Record) (context.Context, func(error))

	// Settle is called when a job gets an outcome, such as "ack". The returned function receives
	// the broker's response.
	Settle(group string, r *Record, outcome string) func(error)
}

// ClientTracer traces all of the client's producers and consumers. Tracing is off by default.
func ClientTracer(t Tracer) ClientOption { return func(c *clientConfig) { c.tracer = t } }

func (p *Producer) sendTraced(ctx context.Context, m *Message, to receiver) error {
	traced := *m // a copy, so that m can stay on the caller's stack
	headers, end := p.client.config.tracer.Send(ctx, &traced)
	traced.Headers = headers
	err := p.enqueue(ctx, &traced, receiver{call: to.call, callback: to.callback, waits: to.waits, done: func(r Result, err error) {
		if end(r, err); to.done != nil {
			to.done(r, err)
		} else if err != nil && to.call != nil {
			to.call.fail(p, r.Topic, err)
		} else if err != nil {
			p.failedUnobserved(r.Topic, 1, err)
		}
	}})
	if err != nil {
		end(Result{}, err)
	}
	return err
}

// pollTraced wraps poll with tracing, for calls made by the application.
func (k *Consumer) pollTraced(ctx context.Context, group string, most int,
	wake <-chan struct{}) (taken, error) {
	tracer := k.client.config.tracer
	if tracer == nil {
		return k.poll(ctx, most, wake)
	}
	began := time.Now()
	t, err := k.poll(ctx, most, wake)
	if len(t.records) > 0 {
		tracer.Receive(ctx, group, began, t.records)
	}
	return t, err
}

// process runs the handler passed to Handle.
func (m *QueueMessage) process(ctx context.Context,
	handle func(context.Context, *QueueMessage) error) (err error) {
	if tracer := m.consumer.client.config.tracer; tracer != nil {
		var end func(error)
		ctx, end = tracer.Process(ctx, m.consumer.group, &m.Record)
		defer func() { end(err) }()
	}
	defer m.consumer.client.config.failOnPanic(&err)
	err = errHandlerExited // for the tracer
	return m.keepIfUndecodable(ctx, tryMethods(handle(ctx, m)))
}
