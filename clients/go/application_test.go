package pulsemq

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// lockedLog collects log output from several goroutines.
type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func TestProducerLogsWhatTheApplicationWouldMiss(t *testing.T) {
	c, log := fake(t, 1), new(lockedLog)
	c.Create("t", 1)
	client := connect(t, c, ClientLogger(slog.New(slog.NewTextHandler(log, nil))))
	p, ctx := producer(t, client), within(t)
	if err := p.SendAsync(ctx, &Message{Topic: "t"}, func(Result, error) { panic("bug") }); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := p.Send(ctx, &Message{Topic: "t", Headers: []Header{{"mq-id", []byte("7")}}}); err != nil {
			t.Fatal(err)
		}
	}
	c.Close()
	if err := p.SendAsync(ctx, &Message{Topic: "t"}, nil); err != nil {
		t.Fatal(err)
	}
	client.Close()
	for _, text := range []string{"callback panicked", "header was left out", "without a callback"} {
		if n := log.count(text); n != 1 {
			t.Errorf("%q was logged %d times; want once", text, n)
		}
	}
}

func TestTypedHandlerFailsAnUndecodableJob(t *testing.T) {
	handle := TypedHandler(JSON[int]{}, func(context.Context, int, *QueueMessage) error {
		t.Error("the handler was called")
		return nil
	})
	for _, value := range [][]byte{nil, []byte(`"seven"`)} {
		err := handle(t.Context(), &QueueMessage{Record: Record{Value: value}})
		if !errors.Is(err, ErrUndecodable) {
			t.Errorf("%q: got %v; want ErrUndecodable", value, err)
		}
	}
}
