package pulsemq

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
)

// The headers of requests and replies. They are not reserved, so that any client can take either
// side.
const (
	HeaderReplyTo        = "reply-to"        // of a request: the topic for its reply
	HeaderReplyPartition = "reply-partition" // and the partition, in decimal
	HeaderCorrelationID  = "correlation-id"  // of a request, repeated by its reply
	HeaderReplyError     = "reply-error"     // of a reply: why the request has failed
)

// ReplyError is what a responder has answered in place of a value.
type ReplyError struct{ Text string }

func (e *ReplyError) Error() string { return "pulsemq: the request has failed: " + e.Text }

// Requester sends requests and waits for their replies. It is safe for use by many goroutines.
type Requester struct {
	producer *Producer
	consumer *Consumer
	replyTo  []Header
	ended    chan struct{} // closed when no replies are read any more, with err
	err      error

	mu      sync.Mutex
	waiting map[string]chan Record // by correlation id
}

// NewRequester makes a requester whose replies come through a topic, of which it reads one
// partition. Any number of requesters may share the topic; each passes over the replies to others.
// ctx bounds only this call.
func (c *Client) NewRequester(ctx context.Context, replyTopic string,
	options ...ProducerOption) (*Requester, error) {
	t, err := c.cluster.Refresh(ctx, replyTopic)
	if err != nil {
		return nil, wrapTopic(replyTopic, err)
	}
	partition := PartitionAtRandom(nil, uint32(len(t.Partitions)))
	r := &Requester{ended: make(chan struct{}), waiting: map[string]chan Record{},
		replyTo: []Header{{HeaderReplyTo, []byte(replyTopic)},
			{HeaderReplyPartition, strconv.AppendUint(nil, uint64(partition), 10)}}}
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

// Request sends a message and returns the first reply to it, or a *ReplyError. ctx has to have a
// deadline: then the request expires, in place of its own TTL or ExpiresAt, so that nobody begins
// to work on it. After an error of ctx it may have been worked on.
func (r *Requester) Request(ctx context.Context, m *Message) (Record, error) {
	deadline, has := ctx.Deadline()
	if !has {
		return Record{}, ErrInvalidRequest.Errorf(
			"a request to topic %q has no deadline: use context.WithTimeout", m.Topic)
	}
	select {
	case <-r.ended:
		return Record{}, r.err
	default:
	}
	id, replied := rand.Text(), make(chan Record, 1)
	r.mu.Lock()
	r.waiting[id] = replied
	r.mu.Unlock()
	defer r.take(id)

	request := *m
	request.ExpiresAt, request.TTL = deadline, 0
	request.Headers = slices.Concat(m.Headers, r.replyTo,
		[]Header{{HeaderCorrelationID, []byte(id)}})
	if _, err := r.producer.Send(ctx, &request); err != nil {
		return Record{}, err
	}
	select {
	case reply := <-replied:
		if text := reply.header(HeaderReplyError); text != nil {
			return reply, &ReplyError{string(text)}
		}
		return reply, nil
	case <-r.ended:
		return Record{}, r.err
	case <-ctx.Done():
		return Record{}, fmt.Errorf("pulsemq: no reply to a request to topic %q: %w", m.Topic,
			ctx.Err())
	}
}

// take ends the wait for a reply; nil when there is none.
func (r *Requester) take(id string) chan Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	replied := r.waiting[id]
	delete(r.waiting, id)
	return replied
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
			if replied := r.take(string(records[i].header(HeaderCorrelationID))); replied != nil {
				replied <- records[i].Clone()
			}
		}
	}
}

// Close ends the requests that wait, with ErrClosed.
func (r *Requester) Close() error {
	err := r.consumer.Close()
	r.producer.abandon()
	<-r.ended
	return err
}
