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

// countTime is how long the dry run of a cancel looks through what waits.
const countTime = 2 * time.Second

// Schedules is what is to come to a topic, without what the messages hold.
type Schedules struct {
	Waiting        int64      `json:"waiting" doc:"Scheduled messages."`
	Bytes          int64      `json:"bytes"`
	CancelsPending bool       `json:"cancels_pending" doc:"Those two may include cancelled messages."`
	NextDue        time.Time  `json:"next_due,omitzero" required:"false"`
	Items          []Schedule `json:"items"`
}

// Recurrence says when a schedule delivers.
type Recurrence struct {
	Name     string `json:"name"`
	Cron     string `json:"cron" example:"0 9 * * MON-FRI"`
	TimeZone string `json:"time_zone,omitempty" doc:"An IANA name; UTC without."`
	CatchUp  string `json:"catch_up,omitempty" enum:"latest,all,none" default:"latest" doc:"Which of the times of a downtime are delivered."`
}

var catchUps = map[string]pulsemq.CatchUp{"latest": pulsemq.CatchUpLatest,
	"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}

// Schedule is a recurring one.
type Schedule struct {
	Recurrence
	NextDue time.Time `json:"next_due"`
}

// NewSchedule adds or replaces a recurring schedule.
type NewSchedule struct {
	Recurrence
	Message NewMessage `json:"message" doc:"Without id, delivery time and expiry."`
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

// Cancel names scheduled messages by exactly one of key, key_base64 and id.
type Cancel struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
	ID        string `json:"id,omitempty"`
	Confirmation
}

// Cancelled answers a Cancel. Only the dry run counts, and needs the right to consume.
type Cancelled struct {
	Count    *CancelCount `json:"count,omitempty" doc:"Of a dry run."`
	Executed bool         `json:"executed"`
}

// CancelCount is how many messages a Cancel concerns.
type CancelCount struct {
	Matches  int  `json:"matches"`
	Looked   int  `json:"looked"`
	Complete bool `json:"complete" doc:"Else more wait than were looked through in 2 s."`
}

func (a *API) scheduleRoutes() {
	route(a, all, operation("GET /topics/{topic}/scheduled", "listScheduled",
		"The messages that wait for their times, the next first"), a.listScheduled)
	route(a, all, operation("POST /topics/{topic}/scheduled/cancel", "cancelScheduled",
		"Cancel the scheduled messages with a key or an id"), a.cancelScheduled)
	route(a, view, operation("GET /topics/{topic}/schedules", "listSchedules",
		"The recurring schedules, and how many messages wait"), listSchedules)
	route(a, all, operation("POST /topics/{topic}/schedules", "setSchedule",
		"Add or replace a recurring schedule"), setSchedule)
	route(a, all, operation("GET /topics/{topic}/schedules/{schedule}", "getSchedule",
		"A recurring schedule with its message"), getSchedule)
	route(a, all, operation("DELETE /topics/{topic}/schedules/{schedule}", "deleteSchedule",
		"End a recurring schedule"), deleteSchedule)
}

// unsent is a message that waits, in the form in which it can be sent again.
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
	After string `query:"after"`
	Limit int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}) (List[NewMessage], error) {
	list := listOf[NewMessage](nil)
	cursor, err := hex.DecodeString(in.After)
	if err != nil {
		return list, operate.Inputf("%.40q is not the next of an earlier answer", in.After)
	}
	if err := a.reads.enter(); err != nil {
		return list, err
	}
	defer a.reads.leave()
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
	case (key == "") == (b.ID == ""), b.Key != "" && b.KeyBase64 != nil:
		return Cancelled{}, operate.Inputf("give exactly one of key, key_base64 and id")
	case b.Execute && key != "":
		return Cancelled{Executed: true}, c.Admin().CancelByKey(ctx, in.Topic, []byte(key))
	case b.Execute:
		return Cancelled{Executed: true}, c.Admin().CancelByID(ctx, in.Topic, b.ID)
	}
	if err := a.reads.enter(); err != nil {
		return Cancelled{}, err
	}
	defer a.reads.leave()
	var count CancelCount
	var cursor []byte
	for end := time.Now().Add(countTime); !count.Complete && time.Now().Before(end); {
		page, err := c.Admin().DescribeScheduled(ctx, in.Topic, math.MaxInt32, cursor)
		if err != nil {
			return Cancelled{}, err
		}
		for _, m := range page.Messages {
			if count.Looked++; key != "" && string(m.Key) == key || key == "" && m.ID == b.ID {
				count.Matches++
			}
		}
		cursor, count.Complete = page.Cursor, len(page.Cursor) == 0
	}
	return Cancelled{Count: &count}, nil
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

// find gets the schedule's message only when it asks for messages, which takes the right consume.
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
	Execute bool `query:"execute"`
}) (EndedSchedule, error) {
	s, err := in.find(ctx, c, 0)
	if err == nil && in.Execute {
		_, err = c.Admin().DeleteSchedule(ctx, in.Topic, in.Schedule)
	}
	return EndedSchedule{scheduleOf(&s), in.Execute}, err
}
