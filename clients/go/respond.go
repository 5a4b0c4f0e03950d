package pulsemq

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/proto/reply"
)

// Responder returns a handler for [QueueConsumer.Handle] that replies to a [Requester]. A request
// is acked once its reply is stored, so respond may see it again after a crash.
//
// The context passed to respond expires at the request's deadline. An error from respond is sent to
// the requester as text, as is the error for an oversized reply. A [RetryAfter] error retries the
// request instead. A [Rejected] error is sent, and the request is then rejected.
//
// A request whose reply topic is not one of the given topics is rejected. Without this check, a
// requester could write to any topic that the producer has access to.
func (p *Producer) Responder(respond func(context.Context, *Record) ([]byte, error),
	replyTopic string, more ...string) func(context.Context, *QueueMessage) error {
	allowed := append([]string{replyTopic}, more...)
	return func(ctx context.Context, request *QueueMessage) error {
		to, err := reply.AddressOf(request.header, allowed)
		if err != nil {
			return Rejected(err)
		}
		work, m := ctx, &Message{Topic: to.Topic, ExpiresAt: request.ExpiresAt()}
		if !m.ExpiresAt.IsZero() {
			var cancel context.CancelFunc
			work, cancel = context.WithDeadline(ctx, m.ExpiresAt)
			defer cancel()
		}
		var failure error
		if work.Err() == nil {
			m.Value, failure = respond(work, &request.Record)
		}
		if err = failure; !errors.As(failure, new(*retry)) {
			err = p.sendReply(work, m, to, failure)
		}
		switch {
		case err != nil && work.Err() != nil:
			return ctx.Err() // nil if the requester gave up; otherwise another member replies
		case err == nil && errors.As(failure, new(*rejection)):
			return failure
		}
		return err
	}
}

// sendReply sends a reply. The request is not retried if its reply would be rejected again.
func (p *Producer) sendReply(ctx context.Context, m *Message, to reply.Address,
	failure error) error {
	if to.Partition != reply.AnyPartition {
		m.Partition = PartitionNumber(uint32(to.Partition))
	}
	m.Headers = clientHeaders(to.ReplyHeaders(failure))
	_, err := p.Send(ctx, m)
	if errors.Is(err, ErrBatchTooLarge) {
		failure = fmt.Errorf("the reply is too large: %w", err)
		m.Value, m.Headers = nil, clientHeaders(to.ReplyHeaders(failure))
		_, err = p.Send(ctx, m)
	}
	if errors.Is(err, ErrBatchTooLarge) || errors.Is(err, ErrInvalidPartition) {
		return Rejected(err)
	}
	return err
}
