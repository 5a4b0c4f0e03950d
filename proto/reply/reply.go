// Package reply implements request and reply (docs/protocol/behaviour.md) without clocks, locks or
// connections, so that the Go client and the simulator share the same logic.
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

// AnyPartition lets the responder's producer choose the reply's partition.
const AnyPartition = -1

// Headers returns the value of a record's last header with the given name, or nil.
type Headers func(name string) []byte

// Address is the destination of a reply.
type Address struct {
	Topic         string
	Partition     int64
	CorrelationID []byte
}

// AddressOf returns a request's reply address. It rejects topics that are not allowed, because a
// requester could otherwise write to any topic that the responder can.
func AddressOf(request Headers, allowed []string) (Address, error) {
	a := Address{string(request(HeaderTopic)), AnyPartition, request(HeaderCorrelationID)}
	if !slices.Contains(allowed, a.Topic) {
		return a, fmt.Errorf("header %s is %.255q; it must be one of %q", HeaderTopic, a.Topic, allowed)
	}
	if text := request(HeaderPartition); text != nil {
		partition, err := strconv.ParseUint(string(text), 10, 32)
		if err != nil {
			return a, fmt.Errorf("header %s is %.20q; it must be a number", HeaderPartition, text)
		}
		a.Partition = int64(partition)
	}
	return a, nil
}

// ReplyHeaders returns the headers for a reply. failure is nil for a successful one.
func (a Address) ReplyHeaders(failure error) []proto.Header {
	headers := []proto.Header{{Key: []byte(HeaderCorrelationID), Value: a.CorrelationID}}
	if failure != nil {
		headers = append(headers, header(HeaderError, failure.Error()))
	}
	return headers
}

// Inbox tracks the pending requests whose replies arrive in one partition.
type Inbox[T any] struct {
	topic, partition string
	waiting          map[string]T // by correlation id
}

// NewInbox returns an empty Inbox.
func NewInbox[T any](topic string, partition uint32) *Inbox[T] {
	return &Inbox[T]{topic, fmt.Sprint(partition), map[string]T{}}
}

// Expect registers a pending request and returns its headers. The ID must be unique among all
// readers of the partition.
func (in *Inbox[T]) Expect(id string, waiter T) []proto.Header {
	in.waiting[id] = waiter
	return []proto.Header{header(HeaderTopic, in.topic), header(HeaderPartition, in.partition),
		header(HeaderCorrelationID, id)}
}

// Match removes and returns the pending request for a reply. It returns false if the reply is for
// another requester, a duplicate, or late.
func (in *Inbox[T]) Match(reply Headers) (waiter T, found bool) {
	return in.End(string(reply(HeaderCorrelationID)))
}

// End removes a request if it is still pending.
func (in *Inbox[T]) End(id string) (waiter T, found bool) {
	waiter, found = in.waiting[id]
	delete(in.waiting, id)
	return waiter, found
}

func header(name, value string) proto.Header {
	return proto.Header{Key: []byte(name), Value: []byte(value)}
}
