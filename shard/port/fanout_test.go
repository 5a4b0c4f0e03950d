package port

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
)

type stoppedClock struct{}

func (stoppedClock) Now() int64       { return 0 }
func (stoppedClock) Monotonic() int64 { return 0 }

func TestFanoutFinishesOnceAndLeavesNothingPending(t *testing.T) {
	const timeout = 100 * time.Millisecond
	for _, c := range []struct {
		name            string
		sent, responses int // the other responses come after the timeout
		cancelAt        int // the response that cancels the fan-out, or 0
		want            string
	}{
		{"nothing is sent", 0, 0, 0, "complete=true deadline"},
		{"all respond", 2, 2, 0, "response response complete=true deadline"},
		{"one is late", 2, 1, 0, "response deadline complete=false"},
		{"the first response cancels", 2, 2, 1, "response deadline"},
		{"the last response cancels", 2, 2, 2, "response response deadline"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := new(Shard)
			s.Ports.Clock = stoppedClock{}
			s.Wheel.Init(0)
			s.messages.init(0)
			var events []string
			var f *Fanout
			f = s.NewFanout(func(*mail.Message) {
				if events = append(events, "response"); len(events) == c.cancelAt {
					f.Cancel()
				}
			})
			for range c.sent {
				f.Send(&mail.Message{Kind: mail.MessageListLagging, To: s.Address()})
			}
			f.Await(timeout, func(complete bool) { events = append(events, fmt.Sprint("complete=", complete)) })
			var requests []mail.Message
			s.ReceiveLoopback(func(m *mail.Message) { requests = append(requests, *m) })
			respond := func(requests []mail.Message) {
				for _, m := range requests {
					s.OnResponse(&mail.Message{RequestID: m.RequestID})
				}
			}
			respond(requests[:c.responses])
			s.Wheel.Advance(int64(timeout) - 1)
			events = append(events, "deadline")
			s.Wheel.Advance(int64(timeout) + TimerSlack)
			if s.PendingRPCs() != 0 || s.Wheel.Armed != 0 {
				t.Errorf("%d RPCs and %d timers are left, want none", s.PendingRPCs(), s.Wheel.Armed)
			}
			respond(requests)
			if got := strings.Join(events, " "); got != c.want {
				t.Errorf("the events are %q, want %q", got, c.want)
			}
		})
	}
}
