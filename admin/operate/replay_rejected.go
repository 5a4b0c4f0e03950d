package operate

import (
	"context"
	"errors"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// The broker can reject a round that the guards have admitted, because it also sees hidden groups and concurrent
// writes. The replay then sends that round's messages one at a time.

// brokerRejection returns the broker's error if it has rejected one of a round's messages, and otherwise nil.
func (r *Replay) brokerRejection(err error) *pulsemq.Error {
	rejection, ok := errors.AsType[*pulsemq.Error](err)
	if !ok || !errors.Is(rejection, pulsemq.ErrInvalidRequest) || !errors.Is(err, pulsemq.ErrTransactionAborted) || r.options.Force {
		return nil
	}
	return rejection
}

// send is like apply, but counts the letters that the broker rejects as blocked, and sends the others.
func (r *Replay) send(ctx context.Context, s *DeadLetterStates, letters []roundLetter) error {
	if err := r.apply(ctx, s, letters); r.brokerRejection(err) == nil {
		return err
	}
	for _, l := range letters {
		objection, err := r.sendAlone(ctx, s, l)
		if err != nil {
			return err
		}
		if objection != "" {
			_ = r.block(l.message.Topic, s.partition, l.offset, objection+forceHint)
		}
	}
	return nil
}

// sendAlone sends a letter, or returns why the broker has rejected it. It waits while workers are making room.
func (r *Replay) sendAlone(ctx context.Context, s *DeadLetterStates, l roundLetter) (objection string, _ error) {
	g := r.guardOf(l.message)
	if g != nil && g.room.rejection != "" {
		return g.room.rejection, nil
	}
	var watch stallWatch
	for began := time.Now(); ctx.Err() == nil; core.Sleep(ctx, backlogPollTime) {
		err := r.apply(ctx, s, []roundLetter{l})
		rejection := r.brokerRejection(err)
		if rejection == nil || g == nil {
			return "", err
		}
		if objection = "was not sent: " + rejection.Text; rejection.Limit == 0 { // only a full queue has a limit
			return objection, nil
		}
		if err := g.measure(ctx, l.message); err != nil {
			return "", err
		}
		// The slowest group that the caller sees may advance forever while a hidden one fills the queue.
		if room := &g.room; g.stopsWaiting(&watch) || time.Since(began) > max(r.options.Timeout, slowJobWaitMax) {
			room.full, room.rejection = true, objection
			return objection, nil
		}
	}
	return "", ctx.Err()
}
