package pulsemq

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestClientCloseWaitsForItsFlushTimeoutAndCountsWhatIsLeft(t *testing.T) {
	const timeout = 1200 * time.Millisecond
	c := fake(t, 1)
	c.Create("t", 1)
	client := connect(t, c, ClientFlushTimeout(timeout))
	p := producer(t, client)
	if _, err := p.Send(within(t), &Message{Topic: "t"}); err != nil {
		t.Fatal(err)
	}
	c.Node(1).Stall()
	for range 3 {
		if err := p.SendAsync(within(t), &Message{Topic: "t"}, func(Result, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	err := client.Close()
	if !errors.Is(err, ErrClosed) || !strings.Contains(err.Error(), "3 messages") || time.Since(began) < timeout {
		t.Errorf("Close returned %v after %v, want an error about 3 messages after at least %v", err, time.Since(began), timeout)
	}
}

func TestFailedSendsWithoutACallbackAreReportedOnce(t *testing.T) {
	for _, first := range []string{"flush", "close", "client"} {
		t.Run(first, func(t *testing.T) {
			c := fake(t, 1)
			c.Create("t", 1)
			c.SetFault(func(m proto.Message) (f fakebroker.Fault) {
				if _, ok := m.(*proto.ProduceRequest); ok {
					f.Reject = ErrNotAllowed.Errorf("injected")
				}
				return f
			})
			client := connect(t, c)
			p, m := producer(t, client), &Message{Topic: "t"}
			if _, err := p.Send(within(t), m); !errors.Is(err, ErrNotAllowed) {
				t.Fatalf("got %v, want the injected error", err)
			}
			for _, done := range []func(Result, error){nil, func(Result, error) {}, nil} {
				if err := p.SendAsync(within(t), m, done); err != nil {
					t.Fatal(err)
				}
			}
			flush, closeProducer := func() error { return p.Flush(within(t)) }, func() error { return p.Close(within(t)) }
			calls := map[string][]func() error{"flush": {flush, flush, closeProducer, client.Close},
				"close": {closeProducer, client.Close}, "client": {client.Close, client.Close}}[first]
			if err := calls[0](); !errors.Is(err, ErrNotAllowed) || !strings.Contains(err.Error(), " 2 of the messages") {
				t.Errorf("got %v, want the cause and a count of 2", err)
			}
			for i, call := range calls[1:] {
				if err := call(); err != nil {
					t.Errorf("later call %d returned %v, want nil", i, err)
				}
			}
		})
	}
}
