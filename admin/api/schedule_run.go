package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	runScanTime = 10 * time.Second
	// runMargin covers sending the copy and canceling the original, which must not come due meanwhile.
	runMargin = requestTime / 2
)

// EarlyDelivery names one scheduled message by exactly one of key, key_base64 and id.
type EarlyDelivery struct {
	Key       string `json:"key,omitempty"`
	KeyBase64 []byte `json:"key_base64,omitempty"`
	ID        string `json:"id,omitempty"`
	Confirmation
}

// DeliveredEarly is a scheduled message that was delivered now, or would be.
type DeliveredEarly struct {
	Due      time.Time `json:"due" doc:"The time for which the message was scheduled."`
	Executed bool      `json:"executed"`
}

// runScheduled sends a copy of a scheduled message and then cancels the original, so that a failure
// in between can't lose it. A cancellation applies to all messages with a key or ID, so that must be
// unique.
func (a *API) runScheduled(ctx context.Context, c *caller, in *struct {
	TopicPath
	Body EarlyDelivery
}) (none DeliveredEarly, _ error) {
	b := &in.Body
	key := cmp.Or(b.Key, string(b.KeyBase64))
	if (key == "") == (b.ID == "") || b.Key != "" && b.KeyBase64 != nil {
		return none, operate.Inputf("set exactly one of these fields: key, key_base64, id")
	}
	count, m, err := a.findScheduled(ctx, c, in.Topic, key, b.ID, runScanTime)
	done := DeliveredEarly{m.DeliverAt.UTC(), b.Execute}
	switch {
	case err != nil:
		return none, err
	case count.Matches > 1:
		return none, problemf(http.StatusConflict,
			"%d scheduled messages have this key or ID, and only a message with a unique one can run now", count.Matches)
	case !count.Complete:
		return none, problemf(http.StatusConflict,
			"the topic has too many scheduled messages to search in %v: cancel the message and send it again", runScanTime)
	case count.Matches == 0:
		return none, problemf(http.StatusNotFound,
			"no scheduled message has this key or ID; it may have been delivered or canceled")
	case time.Until(m.DeliverAt) < runMargin:
		return none, problemf(http.StatusConflict, "the message is about to be delivered anyway")
	case !b.Execute:
		return done, nil
	}
	return done, deliverEarly(ctx, c, &m, key)
}

// deliverEarly continues if the HTTP client disconnects, which would otherwise leave two messages.
func deliverEarly(ctx context.Context, c *caller, m *pulsemq.Message, key string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runMargin)
	defer cancel()
	producer, err := c.producer()
	if err != nil {
		return err
	}
	m.DeliverAt = time.Time{}
	switch sent, err := producer.Send(ctx, m); {
	case err != nil:
		return err
	case sent.Duplicate && m.ID != "":
		return problemf(http.StatusConflict,
			"the message stays scheduled, because the topic has stored another one with its ID within dedup.window.ms")
	}
	if key != "" {
		err = c.Admin().CancelByKey(ctx, m.Topic, []byte(key))
	} else {
		err = c.Admin().CancelByID(ctx, m.Topic, m.ID)
	}
	if err != nil {
		return fmt.Errorf("the message was delivered, but may still be scheduled; cancel it so that it doesn't run twice: %w", err)
	}
	return nil
}
