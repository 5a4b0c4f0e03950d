package pulsemq

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/reply"
)

// These headers implement request/reply. They are not reserved, so any client can act as requester
// or responder.
const (
	HeaderReplyTo        = reply.HeaderTopic         // request: the topic for the reply
	HeaderReplyPartition = reply.HeaderPartition     // request: the reply partition, in decimal
	HeaderCorrelationID  = reply.HeaderCorrelationID // request: an ID that the reply repeats
	HeaderReplyError     = reply.HeaderError         // reply: why the request failed
)

// ReplyError is an error that a responder returned instead of a value.
type ReplyError struct{ Text string }

func (e *ReplyError) Error() string { return "pulsemq: the request failed: " + e.Text }

// Requester sends requests and waits for their replies. It is safe for concurrent use.
type Requester struct {
	client   *Client
	producer *Producer
	topic    string // the reply topic

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	reader chan *replyReader // holds the current reader; taking it is the right to replace it
}

// NewRequester creates a requester that receives its replies on one partition of replyTopic. Any
// number of requesters can share the topic, and each skips the others' replies. ctx applies only to
// this call.
func (c *Client) NewRequester(ctx context.Context, replyTopic string,
	options ...ProducerOption) (*Requester, error) {
	replies, err := c.readReplies(ctx, replyTopic)
	if err != nil {
		return nil, err
	}
	producer, err := c.NewProducer(options...)
	if err != nil {
		replies.close()
		return nil, err
	}
	r := &Requester{client: c, producer: producer, topic: replyTopic, reader: make(chan *replyReader, 1)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.reader <- replies
	return r, nil
}

// replies returns the reader of replies. It starts a new one if an error has ended the last one.
func (r *Requester) replies(ctx context.Context) (*replyReader, error) {
	var current *replyReader
	select {
	case current = <-r.reader:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { r.reader <- current }()
	select {
	case <-current.ended:
	default:
		return current, nil
	}
	if r.ctx.Err() != nil {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	next, err := r.client.readReplies(ctx, r.topic)
	if err == nil {
		current = next
	} else if r.ctx.Err() != nil {
		err = ErrClosed
	}
	return next, err
}

// Request sends a message and returns the first reply, or a [*ReplyError]. ctx must have a
// deadline. The deadline replaces the message's TTL or ExpiresAt, so that no responder starts
// processing an expired request. If ctx is done first, the request may still have been processed.
func (r *Requester) Request(ctx context.Context, m *Message) (Record, error) {
	deadline, has := ctx.Deadline()
	if !has {
		return Record{}, ErrInvalidRequest.Errorf(
			"a request to topic %q needs a deadline; use context.WithTimeout", m.Topic)
	}
	if m.Topic == r.topic {
		return Record{}, ErrInvalidRequest.Errorf(
			"a request to topic %q would be mistaken for its own reply; use a different topic for replies",
			m.Topic)
	}
	replies, err := r.replies(ctx)
	if err != nil {
		return Record{}, err
	}
	id, replied := rand.Text(), make(chan Record, 1)
	address := replies.expect(id, replied)
	defer replies.forget(id)

	request := *m
	request.ExpiresAt, request.TTL = deadline, 0
	request.Headers = slices.Concat(m.Headers, clientHeaders(address))
	sent, err := r.producer.Send(ctx, &request)
	if err != nil {
		return Record{}, err
	}
	select {
	case first := <-replied:
		if text := first.header(HeaderReplyError); text != nil {
			return first, &ReplyError{string(text)}
		}
		return first, nil
	case <-replies.ended:
		return Record{}, replies.err
	case <-ctx.Done():
		// This cannot be detected earlier, because a retry of this same request is also a
		// duplicate.
		if sent.Duplicate && m.ID != "" {
			return Record{}, fmt.Errorf("pulsemq: no reply: topic %q dropped the request as a duplicate of an earlier message with ID %q: %w",
				m.Topic, m.ID, ctx.Err())
		}
		return Record{}, fmt.Errorf("pulsemq: no reply to a request to topic %q: %w", m.Topic,
			ctx.Err())
	}
}

func clientHeaders(from []proto.Header) []Header {
	headers := make([]Header, len(from))
	for i, h := range from {
		headers[i] = Header{string(h.Key), h.Value}
	}
	return headers
}

// Close fails all pending requests with [ErrClosed].
func (r *Requester) Close() error {
	r.cancel()
	replies := <-r.reader
	replies.close()
	r.reader <- replies
	r.producer.abandon()
	return nil
}
