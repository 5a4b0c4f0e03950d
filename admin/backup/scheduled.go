package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Scheduled holds a topic's pending scheduled messages and schedules as of its last backup. It is
// zero if there were none.
type Scheduled struct {
	// Run is part of the file name, so the previous file stays intact until the manifest is
	// replaced.
	Run       int        `json:"run"`
	File      Partition  `json:"file"`
	Schedules []Schedule `json:"schedules"`
}

// Schedule is a recurring schedule.
type Schedule struct {
	Name     string          `json:"name"`
	Cron     string          `json:"cron"`
	TimeZone string          `json:"time_zone"`
	CatchUp  pulsemq.CatchUp `json:"catch_up"` // the protocol's number
	Message  operate.Content `json:"message"`
}

func (s *Scheduled) file(dir, topicID string) string {
	return filepath.Join(dir, topicID, fmt.Sprintf("scheduled-%d.batches", s.Run))
}

// recordOf encodes a message's attributes and fixed partition as headers, as the protocol does.
func recordOf(m *pulsemq.Message) *pulsemq.Record {
	r := &pulsemq.Record{Timestamp: m.DeliverAt, Key: m.Key, Value: m.Value, Headers: m.Headers}
	a := proto.Attributes{ID: []byte(m.ID), Priority: m.Priority,
		DeliverAt: max(0, m.DeliverAt.UnixMilli()), ExpiresAt: max(0, m.ExpiresAt.UnixMilli())}
	for _, h := range a.AppendHeaders(nil, nil) {
		r.Headers = append(r.Headers, pulsemq.Header{Key: string(h.Key), Value: h.Value})
	}
	if number, fixed := m.Partition.Number(); fixed {
		r.Headers = append(r.Headers,
			pulsemq.Header{Key: proto.HeaderDeliverPartition, Value: fmt.Append(nil, number)})
	}
	return r
}

// messageOf undoes recordOf.
func messageOf(topic string, r *proto.Record) (pulsemq.Message, error) {
	a, err := proto.AttributesOf(r.Headers)
	m := pulsemq.Message{Topic: topic, Key: r.Key, Value: r.Value, ID: string(a.ID),
		Priority: a.Priority}
	if a.DeliverAt != 0 {
		m.DeliverAt = time.UnixMilli(a.DeliverAt)
	}
	if a.ExpiresAt != 0 {
		m.ExpiresAt = time.UnixMilli(a.ExpiresAt)
	}
	for _, h := range r.Headers {
		if name := string(h.Key); name == proto.HeaderDeliverPartition {
			number, wrong := strconv.ParseUint(string(h.Value), 10, 32)
			m.Partition, err = pulsemq.PartitionNumber(uint32(number)), cmp.Or(err, wrong)
		} else if !proto.IsAttribute(name) {
			m.Headers = append(m.Headers, pulsemq.Header{Key: name, Value: h.Value})
		}
	}
	return m, err
}

// backUpScheduled writes new files, which take effect once the manifest refers to them.
func (j *Job) backUpScheduled(ctx context.Context, m *Manifest) (map[pulsemq.TopicID]Scheduled,
	error) {
	all := map[pulsemq.TopicID]Scheduled{}
	topics, err := j.describe(ctx)
	for _, d := range topics {
		page, err := j.scheduledPage(ctx, d.Name, nil)
		if err == nil && len(page.Messages)+len(page.Cursor)+len(page.Schedules) > 0 {
			s := Scheduled{Run: 1}
			if before := m.topic(d.Name); before != nil {
				s.Run += before.Scheduled.Run
			}
			err = j.copyScheduled(ctx, &s, &d, page)
			all[d.ID] = s
		}
		if err = j.unlessDeleted(ctx, d.Name, d.ID, err); err != nil {
			return nil, fmt.Errorf("scheduled messages of topic %s: %w", d.Name, err)
		}
	}
	return all, err
}

// scheduledPage fetches a page of scheduled messages. The page omits messages that are due, so it
// returns only after they have reached the topic.
func (j *Job) scheduledPage(ctx context.Context, topic string, cursor []byte) (pulsemq.Scheduled,
	error) {
	return within(ctx, j, func(ctx context.Context) (pulsemq.Scheduled, error) {
		admin := j.Client.Admin()
		page, err := admin.DescribeScheduled(ctx, topic, batchRecords, cursor)
		if err == nil && !page.TransitTo.IsZero() {
			err = awaitDelivery(ctx, page.TransitTo, func() (pulsemq.Scheduled, error) {
				return admin.DescribeScheduled(ctx, topic, 0, nil)
			})
		}
		return page, err
	})
}

// awaitDelivery waits until no message due by upTo is still in flight or waiting for redelivery.
func awaitDelivery(ctx context.Context, upTo time.Time,
	describe func() (pulsemq.Scheduled, error)) error {
	behind := func(due time.Time) bool { return due.IsZero() || due.After(upTo) }
	for wait := time.Millisecond; ; wait = min(2*wait, pollTime) {
		now, err := describe()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fmt.Errorf("some messages are due but have not reached the topic yet, so the backup would miss them: %w",
				err)
		}
		if behind(now.TransitFrom) && behind(now.Next) {
			return nil
		}
		time.Sleep(wait)
	}
}

// copyScheduled copies scheduled messages, starting with the first page, which is already fetched.
func (j *Job) copyScheduled(ctx context.Context, s *Scheduled, d *pulsemq.TopicDescription,
	page pulsemq.Scheduled) error {
	for _, one := range page.Schedules {
		s.Schedules = append(s.Schedules, Schedule{one.Name, one.Cron, one.TimeZone, one.CatchUp,
			operate.NewMessage(recordOf(&one.Message), math.MaxInt).Content})
	}
	name := s.file(j.Dir, d.ID.String())
	if err := j.files().MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	w, err := newWriter(j.files(), name, &s.File)
	if err != nil {
		return err
	}
	for ; err == nil; page, err = j.scheduledPage(ctx, d.Name, page.Cursor) {
		for i := 0; i < len(page.Messages) && err == nil; i++ {
			r := recordOf(&page.Messages[i])
			r.Offset = w.Next
			w.Next++
			j.Copied.Add(1)
			err = w.add(r, false)
		}
		if err != nil || len(page.Cursor) == 0 {
			break
		}
	}
	return errors.Join(err, w.close())
}

// eachScheduled calls visit for each of a topic's scheduled messages.
func (j *Job) eachScheduled(t *Topic, visit func(*pulsemq.Message) error) error {
	if t.Scheduled.Run == 0 {
		return nil
	}
	return readRecords(j.files(), t.Scheduled.file(j.Dir, t.ID), &t.Scheduled.File, func(r *proto.Record) error {
		m, err := messageOf(t.Name, r)
		if err != nil {
			return err
		}
		return visit(&m)
	})
}

// schedules returns a topic's recurring schedules.
func (t *Topic) schedules() (all []pulsemq.Schedule, _ error) {
	for _, s := range t.Scheduled.Schedules {
		r := proto.Record{Key: operate.Value{Text: s.Message.Key, Base64: s.Message.KeyBase64}.Bytes(),
			Value: s.Message.Bytes()}
		for _, h := range s.Message.Headers {
			r.Headers = append(r.Headers, proto.Header{Key: []byte(h.Key), Value: h.Bytes()})
		}
		m, err := messageOf(t.Name, &r)
		if err != nil {
			return nil, fmt.Errorf("schedule %q: %w", s.Name, err)
		}
		all = append(all, pulsemq.Schedule{Name: s.Name, Cron: s.Cron, TimeZone: s.TimeZone, CatchUp: s.CatchUp, Message: m})
	}
	return all, nil
}

func (j *Job) restoreScheduled(ctx context.Context, t *Topic) error {
	schedules, err := t.schedules()
	if err != nil {
		return err
	}
	producer, err := j.Client.NewProducer(pulsemq.ProducerDeliveryTimeout(j.Timeout))
	if err != nil {
		return err
	}
	sending, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	done := func(_ pulsemq.Result, err error) {
		if j.Copied.Add(1); err != nil {
			fail(err)
		}
	}
	err = j.eachScheduled(t, func(m *pulsemq.Message) error {
		return cmp.Or(sending.Err(), producer.SendAsync(sending, m, done))
	})
	closeErr := producer.Close(ctx)
	err = cmp.Or(context.Cause(sending), err, closeErr)
	for i := 0; i < len(schedules) && err == nil; i++ {
		_, err = within(ctx, j, func(ctx context.Context) (time.Time, error) {
			return j.Client.Admin().SetSchedule(ctx, schedules[i])
		})
	}
	return err
}
