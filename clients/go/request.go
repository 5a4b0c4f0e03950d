package pulsemq

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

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
	producer *Producer
	consumer *Consumer
	topic    string        // the reply topic
	ended    chan struct{} // closed when reading replies has stopped; see err
	err      error

	mu    sync.Mutex
	inbox *reply.Inbox[chan Record]
}

// NewRequester creates a requester that receives its replies on one partition of replyTopic. Any
// number of requesters can share the topic, and each skips the others' replies. ctx applies only to
// this call.
func (c *Client) NewRequester(ctx context.Context, replyTopic string,
	options ...ProducerOption) (*Requester, error) {
	t, err := c.cluster.Refresh(ctx, replyTopic)
	if err != nil {
		return nil, wrapTopic(replyTopic, err)
	}
	partition := PartitionAtRandom(nil, uint32(len(t.Partitions)))
	r := &Requester{topic: replyTopic, ended: make(chan struct{}),
		inbox: reply.NewInbox[chan Record](replyTopic, partition)}
	if r.consumer, err = c.NewConsumer(ConsumerReset(ConsumerResetEarliest),
		ConsumerSkipCorrupt(true)); err != nil {
		return nil, err
	}
	if err = r.consumer.AssignPartition(ctx, replyTopic, partition, StartLatest()); err == nil {
		r.producer, err = c.NewProducer(options...)
	}
	if err != nil {
		r.consumer.Close()
		return nil, err
	}
	go r.read()
	return r, nil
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
	select {
	case <-r.ended:
		return Record{}, r.err
	default:
	}
	id, replied := rand.Text(), make(chan Record, 1)
	r.mu.Lock()
	address := r.inbox.Expect(id, replied)
	r.mu.Unlock()
	defer r.end(id)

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
	case <-r.ended:
		return Record{}, r.err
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

func (r *Requester) end(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inbox.End(id)
}

func clientHeaders(from []proto.Header) []Header {
	headers := make([]Header, len(from))
	for i, h := range from {
		headers[i] = Header{string(h.Key), h.Value}
	}
	return headers
}

func (r *Requester) read() {
	defer close(r.ended)
	for {
		records, err := r.consumer.Poll(context.Background())
		var partition *PartitionError
		if err != nil && (!errors.As(err, &partition) || partition.Stopped) {
			r.err = err
			return
		}
		for i := range records {
			r.mu.Lock()
			replied, found := r.inbox.Match(records[i].header)
			r.mu.Unlock()
			if found {
				replied <- records[i].Clone()
			}
		}
	}
}

// Close fails all pending requests with [ErrClosed].
func (r *Requester) Close() error {
	err := r.consumer.Close()
	r.producer.abandon()
	<-r.ended
	return err
}
