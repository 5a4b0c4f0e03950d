package goadapter

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type queue struct {
	client   *pulsemq.Client
	member   *pulsemq.QueueConsumer
	adapter  *Adapter
	loop     steps[*pulsemq.QueueMessage]
	last     *pulsemq.QueueMessage
	open     openMessages[*pulsemq.QueueMessage]
	handling handlerLoop
}

func (a *Adapter) newQueue(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	member, err := c.NewQueueConsumer(f["group"], given(f, map[string]pulsemq.QueueOption{
		"topic":           pulsemq.QueueTopics(f["topic"]),
		"start":           pulsemq.QueueStart(start(f)),
		"session_timeout": pulsemq.QueueSessionTimeout(f.Duration("session_timeout")),
		"ack_timeout":     pulsemq.QueueAckTimeout(f.Duration("ack_timeout")),
		"prefetch":        pulsemq.QueuePrefetch(f.Int("prefetch")),
	})...)
	if err != nil {
		return nil, err
	}
	return &queue{client: c, member: member, adapter: a, loop: steps[*pulsemq.QueueMessage]{loop: member.Messages}}, nil
}

func (q *queue) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "close":
		return nil, q.member.Close(ctx)
	case "handle":
		return nil, q.handle(f)
	case "handling":
		return q.handling.state(), nil
	case "settle":
		return nil, q.settle(f).Wait(ctx)
	case "next":
		for _, m := range q.open.takeReturned() {
			m.Ack()
		}
		m, err := q.loop.next()
		if err != nil {
			return nil, err
		}
		q.last = m
		q.open.add(m, location{m.Partition, m.Offset}, f)
		response := record(&m.Record)
		response["attempt"] = fmt.Sprint(m.Attempt)
		return response, nil
	}
	return nil, errUnsupported
}

func (q *queue) settle(f line.Fields) *pulsemq.QueueOutcome {
	if f["as"] != "extend" {
		q.open.forget(q.last)
	}
	switch f["as"] {
	case "nack":
		return q.last.Nack(f.Duration("delay"), f["reason"])
	case "reject":
		return q.last.Reject(f["reason"])
	case "release":
		return q.last.Release()
	case "snooze":
		return q.last.Snooze(f.Duration("delay"))
	case "extend":
		return q.last.Extend(f.Duration("delay"))
	}
	return q.last.Ack()
}

// handle starts the SDK's handler loop, which runs until the consumer is closed.
func (q *queue) handle(f line.Fields) error {
	handler := pulsemq.TypedHandler(pulsemq.JSON[int]{},
		func(ctx context.Context, n int, _ *pulsemq.QueueMessage) error {
			if n == 0 {
				<-ctx.Done()
				return ctx.Err()
			}
			if n < 0 {
				panic("refused")
			}
			return nil
		})
	if f.Has("reply_to") {
		p, err := q.client.NewProducer()
		if err != nil {
			return err
		}
		handler = p.Responder(echo, f["reply_to"])
	}
	if f.Has("via") {
		forward := q.adapter.forwarder(f)
		handler = func(ctx context.Context, m *pulsemq.QueueMessage) error { return forward(ctx, &m.Record) }
	}
	q.handling.start(func(ctx context.Context) error { return q.member.Handle(ctx, handler) })
	return nil
}

func echo(_ context.Context, request *pulsemq.Record) ([]byte, error) {
	if string(request.Value) == "throw" {
		return nil, errors.New("refused")
	}
	return request.Value, nil
}
