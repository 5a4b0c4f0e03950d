package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// CatchUp says what a recurring schedule delivers of the times that passed in a downtime.
type CatchUp = proto.CatchUp

// The ways to catch up.
const (
	CatchUpLatest = proto.CatchUpLatest // the last of them; the default
	CatchUpAll    = proto.CatchUpAll    // each of them, in order
	CatchUpNone   = proto.CatchUpNone   // nothing that is more than 10 seconds late
)

// Schedule delivers a message at each time of a cron expression, once in the whole cluster. Its
// records have that time as their Timestamp, and the schedule's name in the header mq-schedule.
type Schedule struct {
	Name     string // unique in its topic
	Cron     string // five fields, six with seconds first, or one such as @daily
	TimeZone string // an IANA name such as Europe/Berlin; empty is UTC
	CatchUp  CatchUp
	// Message is what is delivered, and to which Topic. Of its attributes only Priority may be set.
	Message Message
	Next    time.Time // said by the broker
}

// Scheduled is what waits to be delivered to a topic.
type Scheduled struct {
	// Waiting counts the messages and Bytes is about what they take. While CancelsPending is not 0,
	// both may include cancelled ones.
	Waiting, Bytes int64
	CancelsPending int

	Next      time.Time  // when the first message from this page on is due; zero without one
	Messages  []Message  // in the order of their DeliverAt; never a cancelled one
	Cursor    []byte     // names the next page; empty on the last
	Schedules []Schedule // by name, on the first page

	// Messages that fell due are not listed while they are on their way to the topic. They have
	// arrived once a first page has neither a TransitFrom nor a Next up to this TransitTo. Both are
	// zero when none is on its way.
	TransitFrom, TransitTo time.Time
}

// CancelByKey cancels the scheduled messages with one of up to 1,000 keys that were acknowledged
// before the call and are not due yet. It does not tell whether there were any.
func (a *Admin) CancelByKey(ctx context.Context, topic string, keys ...[]byte) error {
	return cancelScheduled(ctx, a, topic, false, keys)
}

// CancelByID is CancelByKey for the ids of messages.
func (a *Admin) CancelByID(ctx context.Context, topic string, ids ...string) error {
	return cancelScheduled(ctx, a, topic, true, ids)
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

// SetSchedule adds or replaces a recurring schedule, and returns its next time. That stays as it is
// when Cron and TimeZone do, so every instance of an application may set it at its start.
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
	answer, err := askScheduler[proto.AlterScheduleResponse](ctx, a, m.Topic, request,
		&request.TopicID)
	if err != nil {
		return next, err
	}
	return time.UnixMilli(answer.NextDueMs), nil
}

// DeleteSchedule ends a recurring schedule, and says whether there was one.
func (a *Admin) DeleteSchedule(ctx context.Context, topic, name string) (existed bool, err error) {
	if used, err := a.schedules(ctx, topic); !used {
		return false, err
	}
	request := &proto.AlterScheduleRequest{Remove: true, TimeoutMs: timeoutMs(ctx),
		Schedule: proto.RecurringSchedule{Name: name}}
	answer, err := askScheduler[proto.AlterScheduleResponse](ctx, a, topic, request,
		&request.TopicID)
	return err == nil && answer.Existed, err
}

// DescribeScheduled says what waits for a topic, with up to limit messages, at most 1,000, from a
// Cursor on; nil is the first page. A limit of 0 needs no right to consume, and shows no keys,
// values or headers, of schedules neither.
func (a *Admin) DescribeScheduled(ctx context.Context, topic string, limit int,
	cursor []byte) (Scheduled, error) {
	if used, err := a.schedules(ctx, topic); !used {
		return Scheduled{}, err
	}
	request := &proto.DescribeScheduledRequest{MessagesMax: uint32(min(max(limit, 0), 1<<31-1)),
		Cursor: cursor}
	answer, err := askScheduler[proto.DescribeScheduledResponse](ctx, a, topic, request,
		&request.TopicID)
	if err != nil {
		return Scheduled{}, err
	}
	page := Scheduled{Waiting: int64(answer.Waiting), Bytes: int64(answer.WaitingBytes),
		CancelsPending: int(answer.CancelsPending), Cursor: answer.Cursor}
	if answer.NextDueMs >= 0 {
		page.Next = time.UnixMilli(answer.NextDueMs)
	}
	if t := answer.InTransit; t != nil {
		page.TransitFrom, page.TransitTo = time.UnixMilli(t.FromMs), time.UnixMilli(t.ToMs)
	}
	page.Messages = waitingMessages(topic, answer)
	for _, s := range answer.Schedules {
		page.Schedules = append(page.Schedules, Schedule{Name: s.Name, Cron: s.Cron,
			TimeZone: s.TimeZone, CatchUp: s.CatchUp, Message: waitingMessage(topic, s.Message),
			Next: time.UnixMilli(s.Message.DueMs)})
	}
	return page, nil
}

// waitingMessages are those of a page, with null and empty as they were sent.
func waitingMessages(topic string, page *proto.DescribeScheduledResponse) (list []Message) {
	nulls, headers := cmp.Or(page.Nulls, new(proto.ScheduledNulls)), 0
	among := func(places []uint32, place int) bool {
		_, found := slices.BinarySearch(places, uint32(place))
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

// schedules says whether a topic has a schedule topic, without making one as METADATA would.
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
func askScheduler[R any, P answerMessage[R]](ctx context.Context, a *Admin, topic string,
	request proto.Message, id *[16]byte) (answer *R, err error) {
	err = a.withLeader(ctx, proto.ScheduleTopic(topic), 0,
		func(live *conn.Conn, t *cluster.Topic) (err error) {
			*id = t.ID
			answer, err = conn.Call[R, P](ctx, live, request)
			return err
		})
	return answer, err
}
