package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const runScanTime = 10 * time.Second

func errNotScheduled() error {
	return problemf(http.StatusNotFound, "no such message is scheduled; it may already have been delivered or canceled")
}

// EarlyDelivery names one scheduled message by one of key, key_base64 and id, by its due time, or by both.
type EarlyDelivery struct {
	Key       string    `json:"key,omitempty"`
	KeyBase64 []byte    `json:"key_base64,omitempty"`
	ID        string    `json:"id,omitempty"`
	Due       time.Time `json:"due,omitzero" required:"false" doc:"The message's deliver_at, as listed. It selects among messages that share a key or ID, or have neither."`
	Confirmation
}

// DeliveredEarly is a scheduled message that was delivered now, or would be.
type DeliveredEarly struct {
	Due      time.Time `json:"due" doc:"The time for which the message was scheduled."`
	Executed bool      `json:"executed"`
}

// runScheduled finds the scheduled message with a key or ID, and has the broker deliver it now.
func (a *API) runScheduled(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body EarlyDelivery
}) (DeliveredEarly, error) {
	b := &in.Body
	_, m, err := a.findOneScheduled(ctx, c, in.Topic, b)
	if err != nil {
		return DeliveredEarly{}, err
	}
	done := DeliveredEarly{m.DeliverAt.UTC(), b.Execute}
	if err := checkNotDuplicate(ctx, c, &m); err != nil || !b.Execute {
		return done, err
	}
	m.ID = b.ID // otherwise, the key identifies the message
	delivered, err := c.Admin().DeliverScheduled(ctx, &m)
	if err == nil && !delivered {
		err = errNotScheduled()
	}
	return done, err
}

// findOneScheduled fails unless exactly one scheduled message matches.
func (a *API) findOneScheduled(ctx context.Context, c *caller, topic string, b *EarlyDelivery) (count CancelCount,
	m pulsemq.Message, err error) {
	key := cmp.Or(b.Key, string(b.KeyBase64))
	if key != "" && b.ID != "" || key+b.ID == "" && b.Due.IsZero() || b.Key != "" && b.KeyBase64 != nil {
		return count, m, operate.Inputf("set exactly one of these fields: key, key_base64, id (or only due, if the message has none of them)")
	}
	count, m, err = a.findScheduled(ctx, c, topic, scheduledMatch{key, b.ID, b.Due}, runScanTime)
	switch {
	case err != nil:
	case count.Matches > 1:
		err = problemf(http.StatusConflict,
			"%d scheduled messages match, but a single message must differ from the others in its key, ID or due time", count.Matches)
	case !count.Complete:
		err = problemf(http.StatusConflict,
			"the topic has too many scheduled messages to search in %v: cancel the message by its key or ID", runScanTime)
	case count.Matches == 0:
		err = errNotScheduled()
	}
	return count, m, err
}

// checkNotDuplicate fails if the topic would drop a scheduled message now, which it may not do when the
// message is due. A lookup finds a stored message before a scheduled one.
func checkNotDuplicate(ctx context.Context, c *caller, m *pulsemq.Message) error {
	if m.ID == "" {
		return nil
	}
	job, err := c.Admin().FindJob(ctx, pulsemq.JobQuery{Topic: m.Topic, ID: m.ID})
	noQueue := errors.Is(err, pulsemq.ErrUnknownGroup) || errors.Is(err, pulsemq.ErrGroupKindMismatch)
	if noQueue || err == nil && job.Offset >= 0 {
		return problemf(http.StatusConflict,
			"the message stays scheduled, because the topic has stored another one with its ID within dedup.window.ms")
	}
	if errors.Is(err, pulsemq.ErrNotAllowed) { // the lookup needs a permission that a delivery doesn't
		return nil
	}
	return err
}
