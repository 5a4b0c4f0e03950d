package pulsemq

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/proto/reply"
)

// Responder makes a handler for QueueConsumer.Handle that answers the requests of a Requester. A
// request is acknowledged when its reply is stored, so after a crash respond may see it again.
//
// The context of respond ends at the request's deadline. Its error goes to the requester as text,
// but one of RetryAfter has the request delivered again, and one of Rejected also rejects it. A
// reply that is too large for its topic becomes an error.
//
// A request that wants its reply elsewhere than in the topics given is rejected: who may send
// requests could otherwise write wherever this producer may.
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
			return ctx.Err() // nil: nobody waits any more; else another member is to answer
		case err == nil && errors.As(failure, new(*rejection)):
			return failure
		}
		return err
	}
}

// sendReply does not have the work repeated for a reply that would be refused again.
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
