package intent_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Writes that time out while their coordinator is down must not lock other producers out.
func TestTimedOutWritesFreeTheirSlots(t *testing.T) {
	f := setUp(t)
	f.automatic = false
	stuck, other := f.producer(0), f.producer(1)
	requests := make([]mail.Request, 16_384)
	for i := range requests {
		requests[i] = f.request(stuck, 0)
		requests[i].Wait = int64(time.Second)
	}
	f.expect(f.send(requests[0])) // the others need not wait until the producer is confirmed
	f.expect(f.send(requests[1:]...))
	f.expect(f.send(f.request(other, 0)), proto.CodeOverloaded)
	f.pass(2 * time.Second)
	f.expect(f.Responses(), slices.Repeat([]proto.Code{proto.CodeTimedOut}, len(requests))...)

	// Both writes are admitted, and still need their joins.
	f.expect(f.send(f.request(other, 0), f.request(stuck, 0)))
	f.respondToJoins(mail.JoinGranted)
	f.expect(f.Responses(), proto.CodeNone, proto.CodeNone)
}
