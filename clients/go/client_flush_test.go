package pulsemq

import (
	"log/slog"
	"testing"
	"time"
)

func TestClientCloseWaitsForItsFlushTimeoutAndCountsWhatIsLeft(t *testing.T) {
	const timeout = 1200 * time.Millisecond
	c := fake(t, 1)
	c.Create("t", 1)
	var log lockedLog
	client := connect(t, c, ClientFlushTimeout(timeout), ClientLogger(slog.New(slog.NewTextHandler(&log, nil))))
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
	if err := client.Close(); err != nil || time.Since(began) < timeout {
		t.Errorf("Close returned %v after %v, want nil after at least %v", err, time.Since(began), timeout)
	}
	if n := log.count(`ClientFlushTimeout" messages=3`); n != 1 {
		t.Errorf("got %d warnings about 3 messages, want 1", n)
	}
}
