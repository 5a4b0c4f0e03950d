package goadapter

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type queue struct {
	client *pulsemq.Client
	member *pulsemq.QueueConsumer
	next   func() (*pulsemq.QueueMessage, error)
	last   *pulsemq.QueueMessage
	ended  atomic.Pointer[error] // the handler loop's result; nil while it runs
}

func newQueue(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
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
	return &queue{client: c, member: member, next: steps(member.Messages)}, nil
}

func (q *queue) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "close":
		return nil, q.member.Close(ctx)
	case "handle":
		return nil, q.handle(f)
	case "handling":
		return q.handling(), nil
	case "settle":
		return nil, q.settle(f).Wait(ctx)
	case "next":
		m, err := q.next()
		if err != nil {
			return nil, err
		}
		q.last = m
		response := record(&m.Record)
		response["attempt"] = fmt.Sprint(m.Attempt)
		return response, nil
	}
	return nil, errUnsupported
}

func (q *queue) settle(f line.Fields) *pulsemq.QueueOutcome {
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
	q.ended.Store(nil)
	go func() {
		err := q.member.Handle(context.Background(), handler)
		q.ended.Store(&err)
	}()
	return nil
}

// handling reports whether the handler loop is running, or else how it ended.
func (q *queue) handling() line.Fields {
	switch ended := q.ended.Load(); {
	case ended == nil:
		return line.Fields{"running": "true"}
	case *ended == nil:
		return line.Fields{"running": "false", "ended": "NONE"}
	default:
		return line.Fields{"running": "false", "ended": errorName(*ended)}
	}
}

func echo(_ context.Context, request *pulsemq.Record) ([]byte, error) {
	if string(request.Value) == "throw" {
		return nil, errors.New("refused")
	}
	return request.Value, nil
}
