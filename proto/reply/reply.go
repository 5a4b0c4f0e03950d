// Package reply has the rules of request and reply (docs/protocol/behaviour.md) without clock,
// lock or connection, so that the Go client and the simulator run the same ones.
package reply

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
)

// The headers of requests and replies.
const (
	HeaderTopic         = "reply-to"
	HeaderPartition     = "reply-partition"
	HeaderCorrelationID = "correlation-id"
	HeaderError         = "reply-error"
)

// AnyPartition leaves the partition of a reply to its producer.
const AnyPartition = -1

// Headers gives the value of a record's last header of a name; nil without one.
type Headers func(name string) []byte

// Address says where a request wants its reply.
type Address struct {
	Topic         string
	Partition     int64
	CorrelationID []byte
}

// AddressOf reads a request. It refuses other topics than those allowed: who may send requests
// could otherwise write wherever the responder may.
func AddressOf(request Headers, allowed []string) (Address, error) {
	a := Address{string(request(HeaderTopic)), AnyPartition, request(HeaderCorrelationID)}
	if !slices.Contains(allowed, a.Topic) {
		return a, fmt.Errorf("header %s is %.255q: allowed are %q", HeaderTopic, a.Topic, allowed)
	}
	if text := request(HeaderPartition); text != nil {
		partition, err := strconv.ParseUint(string(text), 10, 32)
		if err != nil {
			return a, fmt.Errorf("header %s is %.20q and no number", HeaderPartition, text)
		}
		a.Partition = int64(partition)
	}
	return a, nil
}

// ReplyHeaders are those of the reply; failure is nil for one that has a value.
func (a Address) ReplyHeaders(failure error) []proto.Header {
	headers := []proto.Header{{Key: []byte(HeaderCorrelationID), Value: a.CorrelationID}}
	if failure != nil {
		headers = append(headers, header(HeaderError, failure.Error()))
	}
	return headers
}

// Inbox knows who waits for which reply in one partition.
type Inbox[T any] struct {
	topic, partition string
	waiting          map[string]T // by correlation id
}

// NewInbox makes an empty one.
func NewInbox[T any](topic string, partition uint32) *Inbox[T] {
	return &Inbox[T]{topic, fmt.Sprint(partition), map[string]T{}}
}

// Expect begins a wait, and returns the headers of its request. No other reader of the partition
// may use the same id.
func (in *Inbox[T]) Expect(id string, waiter T) []proto.Header {
	in.waiting[id] = waiter
	return []proto.Header{header(HeaderTopic, in.topic), header(HeaderPartition, in.partition),
		header(HeaderCorrelationID, id)}
}

// Match ends the wait that a reply is for. False: it is another's, a repetition, or too late.
func (in *Inbox[T]) Match(reply Headers) (waiter T, found bool) {
	return in.End(string(reply(HeaderCorrelationID)))
}

// End ends a wait, unless it has ended.
func (in *Inbox[T]) End(id string) (waiter T, found bool) {
	waiter, found = in.waiting[id]
	delete(in.waiting, id)
	return waiter, found
}

func header(name, value string) proto.Header {
	return proto.Header{Key: []byte(name), Value: []byte(value)}
}
