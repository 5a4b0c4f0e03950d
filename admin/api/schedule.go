package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"math"
	"net/http"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// countTime limits how long the dry run of a cancel scans scheduled messages.
const countTime = 2 * time.Second

// Schedules summarizes a topic's scheduled messages and cron schedules, without their contents.
type Schedules struct {
	Waiting        int64      `json:"waiting" doc:"The number of scheduled messages."`
	Bytes          int64      `json:"bytes"`
	CancelsPending bool       `json:"cancels_pending" doc:"True if the waiting and bytes fields may include canceled messages."`
	NextDue        time.Time  `json:"next_due,omitzero" required:"false"`
	Items          []Schedule `json:"items"`
}

// Recurrence says when a schedule delivers.
type Recurrence struct {
	Name     string `json:"name"`
	Cron     string `json:"cron" example:"0 9 * * MON-FRI"`
	TimeZone string `json:"time_zone,omitempty" doc:"An IANA time zone, such as Europe/Berlin. The default is UTC."`
	CatchUp  string `json:"catch_up,omitempty" enum:"latest,all,none" default:"latest" doc:"Which runs to deliver if some were missed while the broker was down."`
}

var catchUps = map[string]pulsemq.CatchUp{"latest": pulsemq.CatchUpLatest,
	"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}

// Schedule is a cron schedule.
type Schedule struct {
	Recurrence
	NextDue time.Time `json:"next_due"`
}

// NewSchedule adds or replaces a recurring schedule.
type NewSchedule struct {
	Recurrence
	Message NewMessage `json:"message" doc:"The message to send on each run. It cannot have an ID, a delivery time or an expiration."`
}

// SchedulePath names the recurring schedule of a route.
type SchedulePath struct {
	TopicPath
	Schedule string `path:"schedule"`
}

// EndedSchedule is a schedule that was deleted, or would be.
type EndedSchedule struct {
	Schedule Schedule `json:"schedule"`
	Executed bool     `json:"executed"`
}

// Cancel names scheduled messages by exactly one of key, key_base64, id and all. With a due time, it names one
// message, as EarlyDelivery does.
type Cancel struct {
	Key       string    `json:"key,omitempty"`
	KeyBase64 []byte    `json:"key_base64,omitempty"`
	ID        string    `json:"id,omitempty"`
	Due       time.Time `json:"due,omitzero" required:"false" doc:"Cancel only the message with this deliver_at, as listed. Leave out the key and ID if it has neither. The status is 404 if the message is no longer scheduled."`
	All       bool      `json:"all,omitempty" doc:"Cancel all of the topic's scheduled messages. Cron schedules are kept."`
	Count     bool      `json:"count,omitempty" doc:"Count the matches just before canceling them, as a dry run does."`
	Confirmation
}

// Cancelled is the response to a Cancel. Counting the matches requires the consume permission.
type Cancelled struct {
	Count    *CancelCount `json:"count,omitempty" doc:"The number of matching messages. It is returned by a dry run, or if count or due was set."`
	Executed bool         `json:"executed"`
}

// CancelCount is the number of messages that a Cancel matches.
type CancelCount struct {
	Matches  int  `json:"matches"`
	Looked   int  `json:"looked"`
	Complete bool `json:"complete" doc:"False if the scan stopped after 2 seconds, so more messages may match."`
	Late     bool `json:"late,omitempty" doc:"True if some matches came due before the cancellation, so they may have been delivered."`
}

func (a *API) scheduleRoutes() {
	route(a, all, operation("GET /topics/{topic}/scheduled", "listScheduled",
		"List scheduled messages, earliest first"), a.listScheduled)
	route(a, all, operation("POST /topics/{topic}/scheduled/cancel", "cancelScheduled",
		"Cancel one scheduled message, those with a key or ID, or all of them"), a.cancelScheduled)
	route(a, all, operation("POST /topics/{topic}/scheduled/run", "runScheduled",
		"Deliver a scheduled message now"), a.runScheduled)
	route(a, view, operation("GET /topics/{topic}/schedules", "listSchedules",
		"List cron schedules and count scheduled messages"), listSchedules)
	route(a, all, operation("POST /topics/{topic}/schedules", "setSchedule",
		"Create or replace a cron schedule"), setSchedule)
	route(a, all, operation("GET /topics/{topic}/schedules/{schedule}", "getSchedule",
		"Get a cron schedule and its message"), getSchedule)
	route(a, all, operation("DELETE /topics/{topic}/schedules/{schedule}", "deleteSchedule",
		"Delete a cron schedule"), deleteSchedule)
}

// unsent converts a scheduled message to a form that can be sent again.
func unsent(m *pulsemq.Message) NewMessage {
	record := pulsemq.Record{Key: m.Key, Value: m.Value, Headers: m.Headers}
	n := NewMessage{Content: operate.NewMessage(&record, math.MaxInt).Content, ID: m.ID,
		DeliverAt: m.DeliverAt.UTC(), ExpiresAt: m.ExpiresAt.UTC(), Priority: m.Priority}
	if number, fixed := m.Partition.Number(); fixed {
		n.Partition = &number
	}
	return n
}

func (a *API) listScheduled(ctx context.Context, c *caller, in *struct {
	TopicPath
	After string `query:"after" doc:"The value of the next field in the previous page."`
	Limit int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}) (List[NewMessage], error) {
	list := listOf[NewMessage](nil)
	cursor, err := hex.DecodeString(in.After)
	if err != nil {
		return list, operate.Inputf(
			`after=%.40q is invalid: use the "next" value from the previous page`, in.After)
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return list, err
	}
	defer a.reads.leave(c.principal)
	page, err := c.Admin().DescribeScheduled(ctx, in.Topic, in.Limit, cursor)
	for _, m := range page.Messages {
		list.Items = append(list.Items, unsent(&m))
	}
	list.Next = hex.EncodeToString(page.Cursor)
	return list, err
}

func (a *API) cancelScheduled(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body Cancel
}) (Cancelled, error) {
	b := &in.Body
	key := cmp.Or(b.Key, string(b.KeyBase64))
	switch {
	case !b.Due.IsZero() && !b.All:
		return a.cancelOne(ctx, c, in.Topic, &EarlyDelivery{b.Key, b.KeyBase64, b.ID, b.Due, b.Confirmation})
	case b.All && (key+b.ID != "" || !b.Due.IsZero()), !b.All && (key == "") == (b.ID == ""),
		b.Key != "" && b.KeyBase64 != nil:
		return Cancelled{}, operate.Inputf("set exactly one of these fields: key, key_base64, id, all")
	}
	done := Cancelled{Executed: b.Execute}
	var first pulsemq.Message // the match that is due first
	var err error
	switch {
	case b.Execute && !b.Count:
	case b.All:
		var d pulsemq.Scheduled
		d, err = c.Admin().DescribeScheduled(ctx, in.Topic, 0, nil)
		done.Count, first.DeliverAt = &CancelCount{Matches: int(d.Waiting), Looked: int(d.Waiting), Complete: true}, d.Next
	default:
		done.Count = new(CancelCount)
		*done.Count, first, err = a.findScheduled(ctx, c, in.Topic, scheduledMatch{key: key, id: b.ID}, countTime)
	}
	switch {
	case err != nil || !b.Execute:
		return done, err
	case b.All:
		err = c.Admin().CancelAllScheduled(ctx, in.Topic)
	case key != "":
		err = c.Admin().CancelByKey(ctx, in.Topic, []byte(key))
	default:
		err = c.Admin().CancelByID(ctx, in.Topic, b.ID)
	}
	if done.Count != nil && done.Count.Matches > 0 {
		done.Count.Late = !first.DeliverAt.After(time.Now())
	}
	return done, err
}

// cancelOne fails unless the broker confirms that it has canceled the message in time.
func (a *API) cancelOne(ctx context.Context, c *caller, topic string, which *EarlyDelivery) (Cancelled, error) {
	count, m, err := a.findOneScheduled(ctx, c, topic, which)
	done := Cancelled{&count, which.Execute}
	if err != nil || !which.Execute {
		return done, err
	}
	m.ID = which.ID // otherwise, the key identifies the message
	canceled, err := c.Admin().CancelScheduled(ctx, &m)
	if err == nil && !canceled {
		err = errNotScheduled()
	}
	return done, err
}

// scheduledMatch selects the scheduled messages that have a key, or an ID, or neither.
type scheduledMatch struct {
	key, id string
	due     time.Time // zero for any time
}

func (s scheduledMatch) matches(m *pulsemq.Message) bool {
	switch {
	case !s.due.IsZero() && !s.due.Equal(m.DeliverAt):
		return false
	case s.key != "":
		return string(m.Key) == s.key
	}
	return m.ID == s.id && (s.id != "" || len(m.Key) == 0)
}

// findScheduled counts the scheduled messages that match, and also returns the first of them.
func (a *API) findScheduled(ctx context.Context, c *caller, topic string, wanted scheduledMatch,
	limit time.Duration) (count CancelCount, first pulsemq.Message, _ error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return count, first, err
	}
	defer a.reads.leave(c.principal)
	var end time.Time
	count.Complete = true
	err := operate.EachScheduled(ctx, c.Admin(), topic, func(m *pulsemq.Message) bool {
		if count.Looked == 0 { // waiting for a leader doesn't count
			end = time.Now().Add(limit)
		}
		if count.Looked++; wanted.matches(m) {
			if count.Matches++; count.Matches == 1 {
				first = *m
			}
		}
		count.Complete = time.Now().Before(end)
		return count.Complete && (wanted.due.IsZero() || !m.DeliverAt.After(wanted.due))
	})
	return count, first, err
}

func scheduleOf(s *pulsemq.Schedule) Schedule {
	return Schedule{Recurrence{s.Name, s.Cron, s.TimeZone, s.CatchUp.String()}, s.Next.UTC()}
}

func listSchedules(ctx context.Context, c *caller, in *TopicPath) (Schedules, error) {
	d, err := c.Admin().DescribeScheduled(ctx, in.Topic, 0, nil)
	list := Schedules{d.Waiting, d.Bytes, d.CancelsPending > 0, d.Next.UTC(), []Schedule{}}
	for _, s := range d.Schedules {
		list.Items = append(list.Items, scheduleOf(&s))
	}
	return list, err
}

func setSchedule(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body NewSchedule
}) (Schedule, error) {
	b := &in.Body
	m, err := b.Message.to(in.Topic)
	if err != nil {
		return Schedule{}, err
	}
	next, err := c.Admin().SetSchedule(ctx, pulsemq.Schedule{Name: b.Name, Cron: b.Cron,
		TimeZone: b.TimeZone, CatchUp: catchUps[b.CatchUp], Message: *m})
	return Schedule{b.Recurrence, next.UTC()}, err
}

// find fetches the schedule's message only if messages is not zero, which requires the consume
// permission.
func (p *SchedulePath) find(ctx context.Context, c *caller, messages int) (pulsemq.Schedule,
	error) {
	d, err := c.Admin().DescribeScheduled(ctx, p.Topic, messages, nil)
	for _, s := range d.Schedules {
		if s.Name == p.Schedule {
			return s, nil
		}
	}
	if err == nil {
		err = problemf(http.StatusNotFound, "topic %s has no schedule %.100q", p.Topic, p.Schedule)
	}
	return pulsemq.Schedule{}, err
}

func getSchedule(ctx context.Context, c *caller, in *SchedulePath) (NewSchedule, error) {
	s, err := in.find(ctx, c, 1)
	return NewSchedule{scheduleOf(&s).Recurrence, unsent(&s.Message)}, err
}

func deleteSchedule(ctx context.Context, c *caller, in *struct {
	SchedulePath
	Execute bool `query:"execute" doc:"Set to true to make the change. The default is a dry run."`
}) (EndedSchedule, error) {
	s, err := in.find(ctx, c, 0)
	if err == nil && in.Execute {
		_, err = c.Admin().DeleteSchedule(ctx, in.Topic, in.Schedule)
	}
	return EndedSchedule{scheduleOf(&s), in.Execute}, err
}
