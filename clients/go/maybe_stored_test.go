package pulsemq

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// A send's first attempt meets one fault, and all later attempts meet another.
func TestAFailedSendSaysWhetherItMayBeStored(t *testing.T) {
	faults := map[string]fakebroker.Fault{
		"no response":     {Silent: true},
		"lost connection": {DropAfter: true},
		"timed out":       {Disown: ErrTimedOut.Errorf("injected")},
		"full":            {Reject: ErrStorageFull.Errorf("injected")},
		"not the leader":  {Reject: ErrNotLeader.Errorf("injected")},
		"not allowed":     {Reject: ErrNotAllowed.Errorf("injected")},
	}
	for firstName, first := range faults {
		for laterName, later := range faults {
			for _, closing := range []bool{false, true} {
				inBubble(t, 1, func(b *bubble) {
					var attempts atomic.Int32
					var stored atomic.Bool
					b.broker.SetFault(func(m proto.Message) (f fakebroker.Fault) {
						if m.Command() != proto.CommandProduce {
							return f
						}
						if f = later; attempts.Add(1) == 1 {
							f = first
						}
						stored.CompareAndSwap(false, f.Reject == nil)
						return f
					})
					if err := b.failedSend(closing); err == nil || errors.Is(err, ErrMaybeStored) != stored.Load() {
						b.Errorf("%s, then %s, closing %v: stored is %v, but got %v", firstName, laterName, closing, stored.Load(), err)
					}
				})
			}
		}
	}
}

// failedSend returns the result of a message that runs out of time, or whose producer closes first.
func (b *bubble) failedSend(closing bool) error {
	p, err := b.client.NewProducer()
	b.must(err)
	result := make(chan error, 1)
	b.must(p.SendAsync(within(b), &Message{Topic: "t"}, func(_ Result, err error) { result <- err }))
	if closing {
		ctx, cancel := context.WithTimeout(b.Context(), 5*time.Second)
		defer cancel()
		_ = p.Close(ctx) // the message has the same error
	}
	return <-result
}
