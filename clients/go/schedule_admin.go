package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// CatchUp determines which runs a recurring schedule delivers after it missed some during downtime.
type CatchUp = proto.CatchUp

// These are the catch-up policies.
const (
	CatchUpLatest = proto.CatchUpLatest // only the most recent run (the default)
	CatchUpAll    = proto.CatchUpAll    // every missed run, in order
	CatchUpNone   = proto.CatchUpNone   // no run that is more than 10 seconds late
)

// Schedule delivers a message on a cron schedule, once per run across the whole cluster. Each
// message has the scheduled time as its Timestamp and the schedule's name in the mq-schedule
// header.
type Schedule struct {
	Name     string // unique within the topic
	Cron     string // five fields, six with leading seconds, or a shortcut such as @daily
	TimeZone string // an IANA name such as Europe/Berlin; empty is UTC
	CatchUp  CatchUp
	// Message is the message to deliver, including its Topic. Its ID, delivery time and expiration
	// must not be set; its Priority may be.
	Message Message
	Next    time.Time // the next run, set by the broker
}

// Scheduled describes a topic's delayed messages and recurring schedules.
type Scheduled struct {
	// Waiting is the number of delayed messages, and Bytes is their approximate size. While
	// CancelsPending is nonzero, both may include canceled messages.
	Waiting, Bytes int64
	CancelsPending int

	Next      time.Time  // when the first message on or after this page is due; zero if none
	Messages  []Message  // sorted by DeliverAt; excludes canceled messages
	Cursor    []byte     // identifies the next page; empty on the last page
	Schedules []Schedule // sorted by name; only on the first page

	// TransitFrom and TransitTo give the time range of the due messages that are being moved to the
	// topic and are therefore not listed. Both are zero if there are none. To check that they have
	// arrived, request the first page again: its TransitFrom and Next must each be zero or later
	// than this TransitTo.
	TransitFrom, TransitTo time.Time
}

// CancelByKey cancels the delayed messages that have one of the given keys (up to 1,000). It
// affects only messages that were acknowledged before the call and are not due yet. It does not
// report whether any matched.
func (a *Admin) CancelByKey(ctx context.Context, topic string, keys ...[]byte) error {
	return cancelScheduled(ctx, a, topic, false, keys)
}

// CancelByID is like [Admin.CancelByKey], but matches message IDs.
func (a *Admin) CancelByID(ctx context.Context, topic string, ids ...string) error {
	return cancelScheduled(ctx, a, topic, true, ids)
}

// CancelAllScheduled cancels all of a topic's delayed messages that were acknowledged before the
// call and are not due yet. Recurring schedules are not affected. It needs feature level 5.
func (a *Admin) CancelAllScheduled(ctx context.Context, topic string) error {
	request := &proto.CancelScheduledRequest{All: true, TimeoutMs: timeoutMs(ctx)}
	_, err := askScheduler[proto.CancelScheduledResponse](ctx, a, topic, request, &request.TopicID)
	return err
}

// DeliverScheduled delivers a message from [Admin.DescribeScheduled] now instead of at its DeliverAt, exactly
// once. It reports false if the message is no longer scheduled. The message is identified by its DeliverAt and
// by its ID, or else its key, if it has one. No other scheduled message may share both. Below feature level 10,
// the message needs a unique ID or key.
//
// The topic's dedup.window.ms applies as it does to any delivery.
func (a *Admin) DeliverScheduled(ctx context.Context, m *Message) (bool, error) {
	request := &proto.CancelScheduledRequest{TimeoutMs: timeoutMs(ctx), Deliver: identifyScheduled(m)}
	response, err := askScheduler[proto.CancelScheduledResponse](ctx, a, m.Topic, request, &request.TopicID)
	return err == nil && response.Delivered, err
}

// CancelScheduled cancels one message from [Admin.DescribeScheduled], which is identified as for
// [Admin.DeliverScheduled]. It reports false if the message is already due, delivered or canceled. It needs
// brokers of release 0.10 or later.
func (a *Admin) CancelScheduled(ctx context.Context, m *Message) (bool, error) {
	request := &proto.CancelScheduledRequest{TimeoutMs: timeoutMs(ctx), One: identifyScheduled(m)}
	response, err := askScheduler[proto.CancelScheduledResponse](ctx, a, m.Topic, request, &request.TopicID)
	return err == nil && response.Canceled, err
}

func identifyScheduled(m *Message) *proto.EarlyDelivery {
	match := proto.ScheduledMatch{Value: m.Key}
	if m.ID != "" {
		match = proto.ScheduledMatch{ByID: true, Value: []byte(m.ID)}
	}
	return &proto.EarlyDelivery{Message: match, DueMs: m.DeliverAt.UnixMilli()}
}

func cancelScheduled[T string | []byte](ctx context.Context, a *Admin, topic string, byID bool,
	values []T) error {
	if len(values) == 0 {
		return nil
	}
	request := &proto.CancelScheduledRequest{TimeoutMs: timeoutMs(ctx)}
	for _, v := range values {
		request.Matches = append(request.Matches,
			proto.ScheduledMatch{ByID: byID, Value: []byte(v)})
	}
	_, err := askScheduler[proto.CancelScheduledResponse](ctx, a, topic, request, &request.TopicID)
	return err
}

// SetSchedule creates or replaces a recurring schedule and returns its next run time. The next run
// stays the same unless Cron or TimeZone changes, so every instance of an application can call
// SetSchedule at startup.
func (a *Admin) SetSchedule(ctx context.Context, s Schedule) (next time.Time, err error) {
	m := &s.Message
	var attributes attributeHeaders
	if _, err = m.validate(); err == nil {
		_, err = attributes.fill(m, time.Now())
	}
	if err != nil {
		return next, err
	}
	message := proto.ScheduledMessage{Partition: -1, Key: m.Key, Value: m.Value}
	if number, set := m.Partition.Number(); set {
		message.Partition = int32(min(number, 1<<31-1))
	}
	for _, h := range append(protoHeaders(nil, m.Headers), attributes.list...) {
		message.Headers = append(message.Headers, proto.ScheduledHeader(h))
	}
	request := &proto.AlterScheduleRequest{TimeoutMs: timeoutMs(ctx),
		Schedule: proto.RecurringSchedule{Name: s.Name, Cron: s.Cron, TimeZone: s.TimeZone,
			CatchUp: s.CatchUp, Message: message}}
	response, err := askScheduler[proto.AlterScheduleResponse](ctx, a, m.Topic, request,
		&request.TopicID)
	if err != nil {
		return next, err
	}
	return time.UnixMilli(response.NextDueMs), nil
}

// DeleteSchedule deletes a recurring schedule and reports whether it existed.
func (a *Admin) DeleteSchedule(ctx context.Context, topic, name string) (existed bool, err error) {
	if used, err := a.schedules(ctx, topic); !used {
		return false, err
	}
	request := &proto.AlterScheduleRequest{Remove: true, TimeoutMs: timeoutMs(ctx),
		Schedule: proto.RecurringSchedule{Name: name}}
	response, err := askScheduler[proto.AlterScheduleResponse](ctx, a, topic, request,
		&request.TopicID)
	return err == nil && response.Existed, err
}

// DescribeScheduled returns a topic's schedules and a page of up to limit (at most 1,000) delayed
// messages. Pass a nil cursor for the first page. A limit of 0 does not require the consume
// permission and omits all keys, values and headers, including those of schedules.
func (a *Admin) DescribeScheduled(ctx context.Context, topic string, limit int,
	cursor []byte) (Scheduled, error) {
	if used, err := a.schedules(ctx, topic); !used {
		return Scheduled{}, err
	}
	request := &proto.DescribeScheduledRequest{MessagesMax: uint32(min(max(limit, 0), 1<<31-1)),
		Cursor: cursor}
	response, err := askScheduler[proto.DescribeScheduledResponse](ctx, a, topic, request,
		&request.TopicID)
	if err != nil {
		return Scheduled{}, err
	}
	page := Scheduled{Waiting: int64(response.Waiting), Bytes: int64(response.WaitingBytes),
		CancelsPending: int(response.CancelsPending), Cursor: response.Cursor, Next: optionalTime(response.NextDueMs)}
	if t := response.InTransit; t != nil {
		page.TransitFrom, page.TransitTo = time.UnixMilli(t.FromMs), time.UnixMilli(t.ToMs)
	}
	page.Messages = waitingMessages(topic, response)
	for _, s := range response.Schedules {
		page.Schedules = append(page.Schedules, Schedule{Name: s.Name, Cron: s.Cron,
			TimeZone: s.TimeZone, CatchUp: s.CatchUp, Message: waitingMessage(topic, s.Message),
			Next: time.UnixMilli(s.Message.DueMs)})
	}
	return page, nil
}

// waitingMessages converts a page of scheduled messages, keeping null and empty distinct.
func waitingMessages(topic string, page *proto.DescribeScheduledResponse) (list []Message) {
	nulls, headers := cmp.Or(page.Nulls, new(proto.ScheduledNulls)), 0
	among := func(positions []uint32, position int) bool {
		_, found := slices.BinarySearch(positions, uint32(position))
		return found
	}
	for i, from := range page.Messages {
		for h := range from.Headers {
			if among(nulls.NullHeaders, headers+h) {
				from.Headers[h].Value = nil
			}
		}
		headers += len(from.Headers)
		m := waitingMessage(topic, from)
		m.DeliverAt = time.UnixMilli(from.DueMs)
		if among(nulls.EmptyKeys, i) {
			m.Key = []byte{}
		}
		if among(nulls.NullValues, i) {
			m.Value = nil
		}
		list = append(list, m)
	}
	return list
}

func waitingMessage(topic string, from proto.ScheduledMessage) Message {
	m := Message{Topic: topic, Value: from.Value}
	if len(from.Key) > 0 {
		m.Key = from.Key
	}
	if from.Partition >= 0 {
		m.Partition = PartitionNumber(uint32(from.Partition))
	}
	var attributes Record
	for _, h := range from.Headers {
		if header := (Header{string(h.Key), h.Value}); proto.IsAttribute(header.Key) {
			attributes.Headers = append(attributes.Headers, header)
		} else {
			m.Headers = append(m.Headers, header)
		}
	}
	m.ID, m.ExpiresAt, m.Priority = attributes.ID(), attributes.ExpiresAt(), attributes.Priority()
	return m
}

// schedules reports whether a topic has a schedule topic, without creating one as METADATA would.
func (a *Admin) schedules(ctx context.Context, topic string) (bool, error) {
	_, err := ask[proto.DescribeTopicResponse](ctx, a,
		&proto.DescribeTopicRequest{Name: proto.ScheduleTopic(topic)})
	if errors.Is(err, ErrUnknownTopic) || errors.Is(err, ErrInvalidName) {
		_, err = ask[proto.DescribeTopicResponse](ctx, a, &proto.DescribeTopicRequest{Name: topic})
		return false, err
	}
	return err == nil, err
}

// askScheduler calls the leader of a topic's schedule topic, whose id it puts into the request.
func askScheduler[R any, P responseMessage[R]](ctx context.Context, a *Admin, topic string,
	request proto.Message, id *[16]byte) (*R, error) {
	return askPartition[R, P](ctx, a, proto.ScheduleTopic(topic), 0, func(t *cluster.Topic) proto.Message {
		*id = t.ID
		return request
	})
}
