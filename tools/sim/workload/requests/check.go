package requests

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/reply"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// servedMin is how many timely replies each requester must get after the faults end.
const servedMin = 5

// call tracks one request. Times use the true wall clock.
type call struct {
	text             string // its value, which is its number
	requester        int
	sentAt, deadline int64
	fails            bool // its reply is an error
	afterFaults      bool

	offset      int64            // -1: not known yet
	headers     []proto.Header   // as responders get them
	notBefore   map[uint32]int64 // by attempt: the end of the delay that was given for it
	replyStored bool
	outcome     string
}

// patient reports whether the request outlasts the run without expiring.
func (k *call) patient() bool { return k.deadline-k.sentAt == world.Never }

func (k *call) String() string {
	return fmt.Sprintf("request %s at offset %d, for %d ms", k.text, k.offset,
		(k.deadline-k.sentAt)/1e6)
}

// requestLedger checks what requesters and responders see.
type requestLedger struct {
	*client.Cluster
	group  *client.QueueGroup
	calls  []*call
	at     map[int64]*call // by offset
	served []int           // by requester
}

func (l *requestLedger) newCall(requester int, timeout int64) *call {
	now := l.Clock.Now()
	k := &call{text: fmt.Sprint(len(l.calls)), requester: requester, sentAt: now,
		deadline: now + timeout, fails: l.Chance(5), afterFaults: l.Healed, offset: -1,
		notBefore: map[uint32]int64{}}
	l.calls = append(l.calls, k)
	return k
}

func (l *requestLedger) stored(k *call, offset int64) {
	if other := l.at[offset]; other != k && (other != nil || k.offset >= 0) {
		l.Fail("duplicate: %v is at %d too, where %v was", k, offset, other)
	}
	k.offset, l.at[offset], l.group.End = offset, k, max(l.group.End, offset+1)
}

func (l *requestLedger) observed(r *proto.Record) {
	number, _ := strconv.Atoi(string(r.Value))
	k := l.calls[number]
	l.stored(k, r.Offset)
	k.headers = nil
	for _, h := range r.Headers {
		k.headers = append(k.headers,
			proto.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
}

// Leased checks a delivery against the earliest time at which the broker could have leased it, so
// network delays cannot cause false failures. Messages may expire late while the nodes disagree on the time.
func (l *requestLedger) Leased(w *client.Worker, p *client.Conn, r proto.LeasedRange) {
	for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
		k := l.at[offset]
		earliest := max(w.SubscribedAt, k.notBefore[r.Attempt])
		if late := earliest - k.deadline; late > l.ClockSlack && p.Node.TimeDisputedAt < earliest-l.ClockSlack {
			l.Fail("late: %v hands out %v, %d ms after its deadline", p.Node, k, late/1e6)
		}
	}
}

func (l *requestLedger) Settling(_ *client.Worker, _ *client.Conn, r *proto.SettledRange) func() {
	until := l.Clock.Now() + int64(r.DelayMs)*1e6
	return func() { l.at[r.BaseOffset].notBefore[r.Attempt+1] = until }
}

func (l *requestLedger) replied(k *call, r *proto.Record) {
	l.Count(client.CountShown)
	failure := headersOf(r.Headers)(reply.HeaderError)
	if string(r.Value)+string(failure) != "re "+k.text || (failure != nil) != k.fails {
		l.Fail("%v gets a reply that is not its own: %q, error %q", k, r.Value, failure)
	}
	if l.conclude(k, "replied"); k.afterFaults && !k.patient() {
		l.served[k.requester]++
	}
}

func (l *requestLedger) conclude(k *call, outcome string) {
	l.Note(outcome, k.offset, int64(k.requester))
	if k.outcome != "" {
		l.Fail("duplicate: %v has two outcomes: %s and %s", k, k.outcome, outcome)
	}
	k.outcome = outcome
}

func (l *requestLedger) stalled() string {
	if len(l.served) < 3 || slices.Min(l.served) < servedMin {
		return fmt.Sprintf("since the faults the requesters have got %v replies in time; last error: %v",
			l.served, l.group.LastError)
	}
	return ""
}

// pending describes a request that is not yet stored or has no outcome yet.
func (l *requestLedger) pending() string {
	for _, k := range l.calls {
		if k.offset < 0 || k.outcome == "" && (k.replyStored || !k.patient()) {
			return fmt.Sprintf("%v has no outcome; its reply is stored: %v", k, k.replyStored)
		}
	}
	return ""
}

// audit checks that every unexpired request got a reply or was dead-lettered.
func (l *requestLedger) audit() {
	for _, k := range l.calls {
		if t := l.group.Job(k.offset); k.outcome == "" && t.DeadLetters == 0 {
			l.Fail("lost: %v has no reply and is no dead letter: %+v", k, *t)
		}
	}
}

func headersOf(list []proto.Header) reply.Headers {
	return func(name string) []byte {
		for _, h := range slices.Backward(list) {
			if string(h.Key) == name {
				return h.Value
			}
		}
		return nil
	}
}
