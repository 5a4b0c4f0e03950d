package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// The limits on a message's times. They are checked here and not by the schema, so that errors can name them in days.
const (
	delayMax = 366 * core.Day
	ttlMax   = 3650 * core.Day
)

// Selection selects messages in a topic.
type Selection struct {
	TopicPath
	Partition int64  `query:"partition" default:"-1" minimum:"-1" doc:"Read only this partition. The default, -1, reads all partitions."`
	Filter    string `query:"filter" maxLength:"1000" doc:"Search terms, all of which must match: TEXT, key:TEXT, header:NAME=TEXT, value.amount>300."`
}

// NewMessage is a message to send.
type NewMessage struct {
	operate.Content
	Partition *uint32 `json:"partition,omitempty" doc:"The partition to send to. By default the key determines it."`

	ID           string    `json:"id,omitempty" doc:"A deduplication ID. Repeats within the topic's dedup.window.ms are dropped."`
	DeliverAt    time.Time `json:"deliver_at,omitzero" required:"false" doc:"Deliver the message at this time."`
	DelaySeconds float64   `json:"delay_seconds,omitempty" minimum:"0" doc:"Deliver the message after this delay of up to 366 days, as an alternative to deliver_at."`
	ExpiresAt    time.Time `json:"expires_at,omitzero" required:"false" doc:"The message is not delivered after this time."`
	TTLSeconds   float64   `json:"ttl_seconds,omitempty" minimum:"0.001" doc:"The time to live of up to 3,650 days, counted from the delivery time, as an alternative to expires_at."`
	Priority     uint8     `json:"priority,omitempty" maximum:"3" doc:"Queue groups deliver higher priorities first. The topic's queue.priorities sets the number of levels."`
}

// NewMessages is a list of messages to send in order.
type NewMessages struct {
	Messages []NewMessage `json:"messages" minItems:"1" maxItems:"1000"`
}

// Stored is the location of a stored message.
type Stored struct {
	Partition  uint32 `json:"partition"`
	Offset     int64  `json:"offset"`
	Durability string `json:"durability"`
	Duplicate  bool   `json:"duplicate,omitempty" doc:"True if the message was dropped because one with the same ID was already stored."`
	Scheduled  bool   `json:"scheduled,omitempty" doc:"True if the message is scheduled for later. In that case, ignore partition and offset."`
}

func (a *API) messageRoutes() {
	route(a, all, operation("GET /topics/{topic}/messages", "searchMessages",
		"Search messages (each request scans for about 2 s or 32 MiB)"), a.search)
	route(a, all, operation("GET /topics/{topic}/keys", "countKeys",
		"List the most frequent keys in about 20,000 recent messages"), a.countKeys)
	route(a, all, operation("POST /topics/{topic}/messages", "produce",
		"Send messages"), produce)
	register(a, all, alsoReturns[string](a,
		operation("GET /topics/{topic}/messages/{partition}/{offset}", "getValue",
			"Download a message's raw value"), 200, "application/octet-stream"), a.getValue)
	register(a, all, alsoReturns[operate.Arrivals](a, operation("GET /topics/{topic}/tail", "tail",
		"Stream new messages as server-sent events"), 200,
		"text/event-stream"), a.tail)
}

func (a *API) search(ctx context.Context, c *caller, in *struct {
	Selection
	From  string `query:"from" default:"end" doc:"Where to begin: start, end, an offset or a time. The search runs backward from end, and forward from any other position."`
	After string `query:"after" doc:"The value of the next field in the previous page."`
	Limit int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}) (operate.Found, error) {
	from, fromErr := operate.ParsePosition("from", in.From, time.Now())
	filter, filterErr := operate.ParseFilter(in.Filter)
	if err := errors.Join(fromErr, filterErr); err != nil {
		return operate.Found{}, err
	}
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return operate.Found{}, err
	}
	defer a.reads.leave(c.principal)
	s := operate.Search{Topic: in.Topic, Partition: in.Partition, From: from,
		Backward: from == operate.End, Cursor: in.After, Filter: filter, Limit: in.Limit}
	return s.Run(ctx, c.Client)
}

func (a *API) countKeys(ctx context.Context, c *caller, in *struct {
	TopicPath
	Partition int64 `query:"partition" default:"-1" minimum:"-1" doc:"Read only this partition. The default, -1, reads all partitions."`
	Limit     int   `query:"limit" default:"10" minimum:"1" maximum:"1000"`
}) (operate.Keys, error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return operate.Keys{}, err
	}
	defer a.reads.leave(c.principal)
	return operate.NewKeySample(in.Topic, in.Partition, in.Limit).Run(ctx, c.Client)
}

func produce(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body NewMessages
}) (List[Stored], error) {
	messages := in.Body.Messages
	producer, err := c.producer()
	if err != nil {
		return List[Stored]{}, err
	}
	stored, errs := make([]Stored, len(messages)), make([]error, len(messages))
	var results sync.WaitGroup
	for i := range messages {
		results.Add(1)
		done := func(r pulsemq.Result, err error) {
			stored[i], errs[i] = Stored{r.Partition, r.Offset, r.Durability.String(),
				r.Duplicate && messages[i].ID != "", r.Scheduled}, err
			results.Done()
		}
		m, err := messages[i].to(in.Topic)
		if err == nil {
			err = producer.SendAsync(ctx, m, done)
		}
		if err != nil {
			done(pulsemq.Result{}, err)
		}
	}
	results.Wait() // no longer than the producer's delivery timeout
	return listOf(stored), partly("messages", errs)
}

// checkTimes rejects times that are out of range, and a delayed message that could never be delivered.
func (n *NewMessage) checkTimes(now time.Time) error {
	due := cmp.Or(n.DeliverAt, now.Add(time.Duration(n.DelaySeconds*float64(time.Second))))
	switch {
	case n.DelaySeconds > delayMax.Seconds(), due.Sub(now) > delayMax:
		return operate.Inputf("the longest delay is %d days", delayMax/core.Day)
	case n.TTLSeconds > ttlMax.Seconds():
		return operate.Inputf("the longest TTL is %d days", ttlMax/core.Day)
	case due.After(now) && !n.ExpiresAt.IsZero() && !n.ExpiresAt.After(due):
		return operate.Inputf("the message would expire before it is delivered: set an expiration time after %s",
			due.UTC().Format(time.RFC3339))
	}
	return nil
}

func (n *NewMessage) to(topic string) (m *pulsemq.Message, err error) {
	if err := n.checkTimes(time.Now()); err != nil {
		return nil, err
	}
	bytesOf := func(v operate.Value) []byte {
		if v.Text != nil && v.Base64 != nil {
			err = operate.Inputf("a key or value is set both as text and as Base64: use only one")
		}
		return v.Bytes()
	}
	m = &pulsemq.Message{Topic: topic, Value: bytesOf(n.Value),
		Key: bytesOf(operate.Value{Text: n.Key, Base64: n.KeyBase64}),
		ID:  n.ID, Priority: n.Priority, DeliverAt: n.DeliverAt, ExpiresAt: n.ExpiresAt,
		Delay: time.Duration(n.DelaySeconds * float64(time.Second)),
		TTL:   time.Duration(n.TTLSeconds * float64(time.Second))}
	for _, h := range n.Headers {
		m.Headers = append(m.Headers, pulsemq.Header{Key: h.Key, Value: bytesOf(h.Value)})
	}
	if n.Partition != nil {
		m.Partition = pulsemq.PartitionNumber(*n.Partition)
	}
	return m, err
}

func (a *API) getValue(ctx context.Context, c *caller, in *struct {
	PartitionPath
	Offset int64 `path:"offset" minimum:"0"`
}) (*huma.StreamResponse, error) {
	if err := a.enterReader(ctx, c, &a.reads); err != nil {
		return nil, err
	}
	defer a.reads.leave(c.principal)
	r, err := operate.GetRecord(ctx, c.Client, in.Topic, in.Partition, in.Offset)
	if err == nil {
		accountOf(ctx).release()
		err = accountOf(ctx).charge(ctx, len(r.Value), 0)
	}
	return &huma.StreamResponse{Body: func(h huma.Context) {
		h.SetHeader("Content-Type", "application/octet-stream")
		h.SetHeader("Content-Disposition", "attachment") // it may be a page with scripts
		_, _ = h.BodyWriter().Write(r.Value)
	}}, err
}

func (a *API) tail(ctx context.Context, c *caller, in *Selection) (*huma.StreamResponse, error) {
	filter, err := operate.ParseFilter(in.Filter)
	if err != nil {
		return nil, err
	}
	began, _ := a.loginOf(exchangeOf(ctx).r)
	if err := a.enterReader(ctx, c, &a.tails); err != nil {
		return nil, err
	}
	t, err := operate.NewTail(ctx, c.Client, in.Topic, in.Partition, filter)
	if err != nil {
		a.tails.leave(c.principal)
		return nil, err
	}
	c.retain()
	return &huma.StreamResponse{Body: func(h huma.Context) {
		defer a.tails.leave(c.principal)
		defer c.release()
		defer t.Close()
		e := exchangeOf(ctx)
		e.w.Header().Set("Content-Type", "text/event-stream")
		arrived := operate.Arrivals{Items: []operate.Message{}}
		for sendEvent(e.w, "message", arrived) == nil {
			accountOf(ctx).body.Release()
			arrived, err = t.Next(h.Context())
			accountOf(ctx).chargeArrivals(&arrived)
			if !a.stillSignedIn(h.Context(), &began) || began == (Login{}) && c.principal != "" {
				err = problemf(http.StatusUnauthorized, "your session has ended: sign in again")
			}
			if err != nil {
				_ = sendEvent(e.w, "problem", a.problemOf(err))
				return
			}
		}
	}}, nil
}

// sendEvent sets a write deadline per event, because the server's timeout covers whole responses.
func sendEvent(w http.ResponseWriter, name string, data any) error {
	stream := http.NewResponseController(w)
	_ = stream.SetWriteDeadline(time.Now().Add(requestTime))
	_, startErr := fmt.Fprintf(w, "event: %s\ndata: ", name)
	err := marshalEscaped(w, data) // writes the trailing newline
	_, endErr := fmt.Fprintln(w)
	return errors.Join(startErr, err, endErr, stream.Flush())
}
