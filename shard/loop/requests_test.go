package loop

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// One turn takes requestsPerTurn requests in total, however many reactors are flooding the shard,
// and no reactor is served twice before the others.
func TestReactorsShareATurnsBudget(t *testing.T) {
	const reactors, queued = 12, 200
	s, err := StartStepwise(StepOptions{Random: rand.Reader, Kicked: func(core.ShardID) {},
		Options: Options{Disks: memDisks{mem.New()}, Clock: stoppedClock{},
			Log: slog.New(slog.DiscardHandler), Config: testConfig(1, reactors)}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Abandon()
	for i, links := range s.Links {
		r := &testReactor{t: t, node: s.Node, index: i, kicked: make(chan struct{}, 1), clock: stoppedClock{}}
		links[0].Reactor = r
		for range queued {
			r.send(1000, mail.Request{Kind: mail.RequestFetch}) // rejected, because there is no such partition
		}
	}
	for turn := 1; turn <= 4; turn++ {
		if _, _, err := s.Turn(0); err != nil {
			t.Fatal(err)
		}
		var taken []int
		total := 0
		for _, links := range s.Links {
			n := queued - links[0].Requests.Len()
			taken, total = append(taken, n), total+n
		}
		if total != turn*requestsPerTurn || slices.Max(taken)-slices.Min(taken) > requestsPerBatch {
			t.Fatalf("after %d turns, the requests taken by reactor are %v; want %d in total, evenly spread",
				turn, taken, turn*requestsPerTurn)
		}
	}
}

// runningClock advances by a millisecond whenever its monotonic time is read.
type runningClock struct{ handClock }

func (c *runningClock) Monotonic() int64 {
	c.now += 1e6
	return c.now
}

func TestSlowRequestsAndMessagesEndATurnEarly(t *testing.T) {
	const queued = 100
	s, err := StartStepwise(StepOptions{Random: rand.Reader, Kicked: func(core.ShardID) {},
		Options: Options{Disks: memDisks{mem.New()}, Clock: new(runningClock),
			Log: slog.New(slog.DiscardHandler), Config: testConfig(2, 1)}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Abandon()
	link, messages := s.Links[0][0], s.loops[0].messages[1]
	link.Reactor = link.Shard // the responses are not read
	for range queued {
		link.Requests.Push(mail.Request{Kind: mail.RequestFetch, Partition: 1000})
		messages.Push(mail.Message{Kind: mail.MessageWrote})
	}
	if sleep, _, err := s.Turn(0); err != nil || sleep != 0 {
		t.Fatalf("got a sleep of %d and the error %v, want another turn", sleep, err)
	}
	if r, m := queued-link.Requests.Len(), queued-messages.Len(); r != requestsPerTimeCheck || m != 1 {
		t.Errorf("the turn took %d requests and %d messages, want %d and 1", r, m, requestsPerTimeCheck)
	}
}

func TestOneSlowGroupRequestEndsATurn(t *testing.T) {
	s, err := StartStepwise(StepOptions{Random: rand.Reader, Kicked: func(core.ShardID) {},
		Options: Options{Disks: memDisks{mem.New()}, Clock: new(runningClock),
			Log: slog.New(slog.DiscardHandler), Config: testConfig(1, 1)}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Abandon()
	link := s.Links[0][0]
	link.Reactor = link.Shard // the responses are not read
	for range requestsPerTimeCheck {
		link.Requests.Push(mail.Request{Kind: mail.RequestGroup, Partition: 1000, Body: &mail.GroupCommand{}})
	}
	if _, _, err := s.Turn(0); err != nil {
		t.Fatal(err)
	}
	if taken := requestsPerTimeCheck - link.Requests.Len(); taken != 1 {
		t.Errorf("the turn took %d group requests, want 1", taken)
	}
}
