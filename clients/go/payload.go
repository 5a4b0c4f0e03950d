package pulsemq

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Serializer converts between values of type T and the bytes of a message.
type Serializer[T any] interface {
	Serialize(value T) ([]byte, error)
	Deserialize(data []byte) (T, error)
}

// JSON is a [Serializer] that uses encoding/json. Its zero value is ready to use.
type JSON[T any] struct{}

// Serialize returns the value as JSON.
func (JSON[T]) Serialize(value T) ([]byte, error) { return json.Marshal(value) }

// Deserialize parses JSON. A null or empty message is an error.
func (JSON[T]) Deserialize(data []byte) (value T, err error) {
	err = json.Unmarshal(data, &value)
	return value, err
}

// StrictJSON is like [JSON], but a field that T doesn't have is an error. JSON ignores such fields, so
// it decodes an unrelated object, or order_id instead of orderId, to zero values. With StrictJSON, you
// must update the consumers before a producer adds a field.
type StrictJSON[T any] struct{ JSON[T] }

// Deserialize parses JSON, and rejects unknown fields.
func (StrictJSON[T]) Deserialize(data []byte) (value T, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err = decoder.Decode(&value); err == nil && len(bytes.TrimSpace(data[decoder.InputOffset():])) > 0 {
		err = errors.New("more data follows the JSON value")
	}
	return value, err
}

// ErrUndecodable is wrapped by the error for a message that a [Serializer] could not deserialize.
var ErrUndecodable = errors.New("pulsemq: cannot decode the message")

// Sender sends one message and waits for its result. [Producer] implements it, and a test can
// replace it with pulsemqtest.Recorder.
type Sender interface {
	Send(ctx context.Context, m *Message) (Result, error)
}

// TypedProducer sends values of type T to one topic. It is safe for concurrent use.
type TypedProducer[T any] struct {
	sender     Sender
	topic      string
	serializer Serializer[T]
}

// NewTypedProducer returns a TypedProducer that sends through sender, usually a [Producer].
func NewTypedProducer[T any](sender Sender, topic string, s Serializer[T]) *TypedProducer[T] {
	return &TypedProducer[T]{sender, topic, s}
}

// Send serializes a value, sends it and waits for the result.
func (p *TypedProducer[T]) Send(ctx context.Context, value T) (Result, error) {
	return p.SendWith(ctx, value, Message{})
}

// SendWith is like Send, but takes the key, headers and attributes from m. The Topic and Value of m
// must not be set.
func (p *TypedProducer[T]) SendWith(ctx context.Context, value T, m Message) (Result, error) {
	if m.Topic != "" || m.Value != nil {
		return Result{}, ErrInvalidRequest.Errorf(
			"a typed producer sets the message's Topic and Value itself; leave them unset")
	}
	data, err := p.serializer.Serialize(value)
	if err != nil {
		return Result{}, fmt.Errorf("pulsemq: serialize a message for topic %q: %w", p.topic, err)
	}
	m.Topic, m.Value = p.topic, data
	return p.sender.Send(ctx, &m)
}

// TypedHandler returns a handler for [QueueConsumer.Handle] that deserializes each job first. A job
// that cannot be deserialized fails with [ErrUndecodable] and is retried. After its final
// attempt, it is dead-lettered, or snoozed for a minute if the topic has no dead-letter topic.
func TypedHandler[T any](s Serializer[T],
	handle func(context.Context, T, *QueueMessage) error) func(context.Context, *QueueMessage) error {
	return func(ctx context.Context, m *QueueMessage) error {
		value, err := decode(s, &m.Record)
		if err != nil {
			return err
		}
		return handle(ctx, value, m)
	}
}

// TypedRecordHandler returns a handler for [GroupConsumer.Handle] that deserializes each message first. A message
// that cannot be deserialized ends Handle with [ErrUndecodable], and is not committed.
func TypedRecordHandler[T any](s Serializer[T],
	handle func(context.Context, T, *Record) error) func(context.Context, *Record) error {
	return func(ctx context.Context, r *Record) error {
		value, err := decode(s, r)
		if err != nil {
			return err
		}
		return handle(ctx, value, r)
	}
}

// undecodableSnooze is how long a job waits for a worker that can decode it.
const undecodableSnooze = time.Minute

// keepIfUndecodable turns a handler's error into a snooze if the group would otherwise skip a job
// that it cannot decode.
func (m *QueueMessage) keepIfUndecodable(ctx context.Context, err error) error {
	if !m.Last || !errors.Is(err, ErrUndecodable) {
		return err
	}
	client := m.consumer.client
	topic, _ := client.Admin().DescribeTopic(ctx, m.Topic) // if this fails, keep the job
	group, unknown := client.Admin().groupSettings(ctx, m.consumer.group)
	if unknown == nil && effectiveSetting(group, &topic, proto.TopicConfigDeadLetterTopic) != "" {
		return err
	}
	client.config.warn("pulsemq: snoozing an undecodable job, because it cannot be dead-lettered",
		"topic", m.Topic, "partition", m.Partition, "offset", m.Offset)
	return errors.Join(err, Snooze(undecodableSnooze)) // Rejected still takes precedence
}

// TypedRecord is a record with its deserialized value.
type TypedRecord[T any] struct {
	*Record
	Payload T
}

// TypedRecords deserializes the records of a loop such as [GroupConsumer.Records]. At a record that
// cannot be deserialized, it yields that record with [ErrUndecodable] and ends. The group does not
// commit the record, so the next loop starts with it. To skip it, ack it.
func TypedRecords[T any](s Serializer[T],
	records iter.Seq2[*Record, error]) iter.Seq2[TypedRecord[T], error] {
	return func(yield func(TypedRecord[T], error) bool) {
		var typed TypedRecord[T]
		var undecodable error
		for r, err := range records {
			if typed = (TypedRecord[T]{Record: r}); err == nil {
				if typed.Payload, undecodable = decode(s, r); undecodable != nil {
					break // exiting the loop keeps the record from being committed
				}
			}
			if !yield(typed, err) {
				return
			}
		}
		if undecodable != nil {
			yield(typed, undecodable)
		}
	}
}

func decode[T any](s Serializer[T], r *Record) (T, error) {
	value, err := s.Deserialize(r.Value)
	if err != nil {
		err = fmt.Errorf("%w at offset %d of topic %q, partition %d: %w", ErrUndecodable, r.Offset,
			r.Topic, r.Partition, err)
	}
	return value, err
}
