package pulsemq

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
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
		if _, err := p.Send(ctx, &Message{Topic: "t", Headers: []Header{{"mq-priority", []byte("1")}}}); err != nil {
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

func TestBlockedConnectionCallbackDoesNotStopTheClient(t *testing.T) {
	c := fake(t, 1)
	c.Create("t", 1)
	blocked, unblock := context.WithCancel(t.Context())
	defer unblock()
	kinds := make(chan ConnectionEventKind, connectionEventsMax)
	client := connect(t, c, ClientLazy(), ClientOnConnection(func(e ConnectionEvent) {
		<-blocked.Done()
		kinds <- e.Kind
	}))
	if _, err := producer(t, client).Send(within(t), &Message{Topic: "t"}); err != nil {
		t.Fatal(err)
	}
	client.Close()
	unblock()
	if kind := <-kinds; kind != ConnectionMade {
		t.Errorf("the first event is %v; want ConnectionMade", kind)
	}
	for <-kinds != ConnectionEnded {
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

// The group may have turned its topic's dead-letter topic off.
func TestAnUndecodableJobIsSnoozedIfItsGroupsSettingsAreUnknown(t *testing.T) {
	c := fake(t, 1)
	client, ctx := connect(t, c), within(t)
	if _, err := client.Admin().CreateTopic(ctx, TopicSpec{Name: "t", Partitions: 1,
		Config: map[string]string{proto.TopicConfigDeadLetterTopic: "dead"}}); err != nil {
		t.Fatal(err)
	}
	job := &QueueMessage{Record: Record{Topic: "t"}, Last: true, consumer: new(QueueConsumer)}
	job.consumer.client, job.consumer.group = client, "g"
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		if _, lookup := request.(*proto.DescribeQueueConfigRequest); lookup {
			f.Reject = ErrNotAllowed.Errorf("injected")
		}
		return f
	})
	err := job.keepIfUndecodable(ctx, ErrUndecodable)
	if _, snoozed := errors.AsType[snooze](err); !snoozed {
		t.Errorf("got %v, want a snooze", err)
	}
}

func TestBlockedCallbackDelaysOnlyLaterCallbacks(t *testing.T) {
	const buffered = 8
	c := fake(t, 1)
	c.Create("t", 1)
	p := producer(t, connect(t, c), ProducerBufferMessages(buffered), ProducerBufferBlock(false))
	ctx, m := within(t), &Message{Topic: "t"}
	entered := make(chan struct{})
	blocked, unblock := context.WithCancel(ctx)
	defer unblock()
	var offsets []int64
	record := func(r Result, _ error) { offsets = append(offsets, r.Offset) }
	err := p.SendAsync(ctx, m, func(r Result, err error) {
		close(entered)
		<-blocked.Done()
		record(r, err)
	})
	if err != nil {
		t.Fatal(err)
	}
	<-entered
	for range 2 * buffered {
		if err := p.SendAsync(ctx, m, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := p.Send(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
	for range buffered {
		if err := p.SendAsync(ctx, m, record); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.SendAsync(ctx, m, record); !errors.Is(err, ErrBufferFull) {
		t.Errorf("got %v with %d callbacks waiting; want ErrBufferFull", err, buffered)
	}
	unblock()
	if err := p.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if want := []int64{0, 33, 34, 35, 36, 37, 38, 39, 40}; !slices.Equal(offsets, want) {
		t.Errorf("the callbacks got the offsets %v; want %v", offsets, want)
	}
}
