package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// Responder makes a handler for QueueConsumer.Handle that answers the requests of a Requester. A
// request is acknowledged when its reply is stored, so after a crash respond may see it again.
//
// The context of respond ends at the request's deadline. Its error goes to the requester as text,
// but one of RetryAfter has the request delivered again, and one of Rejected also rejects it.
//
// A request that wants its reply elsewhere than in the topics given is rejected: who may send
// requests could otherwise write wherever this producer may.
func (p *Producer) Responder(respond func(context.Context, *Record) ([]byte, error),
	replyTopic string, more ...string) func(context.Context, *QueueMessage) error {
	allowed := append([]string{replyTopic}, more...)
	return func(ctx context.Context, request *QueueMessage) error {
		reply, err := replyTo(&request.Record, allowed)
		if err != nil {
			return Rejected(err)
		}
		work := ctx
		if !reply.ExpiresAt.IsZero() {
			var cancel context.CancelFunc
			work, cancel = context.WithDeadline(ctx, reply.ExpiresAt)
			defer cancel()
		}
		var failure error
		if work.Err() == nil {
			reply.Value, failure = respond(work, &request.Record)
		}
		switch {
		case work.Err() != nil:
			return ctx.Err() // nil: nobody waits any more; else another member is to answer
		case errors.As(failure, new(*retry)):
			return failure
		case failure != nil:
			reply.Headers = append(reply.Headers, Header{HeaderReplyError, []byte(failure.Error())})
		}
		if _, err := p.Send(ctx, reply); err != nil || !errors.As(failure, new(*rejection)) {
			return err
		}
		return failure
	}
}

// replyTo is the reply to a request, without its value.
func replyTo(request *Record, allowed []string) (*Message, error) {
	reply := &Message{Topic: string(request.header(HeaderReplyTo)), ExpiresAt: request.ExpiresAt(),
		Headers: []Header{{HeaderCorrelationID, request.header(HeaderCorrelationID)}}}
	if !slices.Contains(allowed, reply.Topic) {
		return nil, fmt.Errorf("header %s is %.255q: allowed are %q", HeaderReplyTo, reply.Topic,
			allowed)
	}
	if text := request.header(HeaderReplyPartition); text != nil {
		partition, err := strconv.ParseUint(string(text), 10, 32)
		if err != nil {
			return nil, fmt.Errorf("header %s is %.20q and no number", HeaderReplyPartition, text)
		}
		reply.Partition = PartitionNumber(uint32(partition))
	}
	return reply, nil
}
