package pulsemq

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// bubble is a client and a broker that run on a simulated clock. The broker has the topic "t".
type bubble struct {
	*testing.T
	broker    *fakebroker.Cluster
	client    *Client
	log       *logText
	rejection atomic.Pointer[injected]
	committed atomic.Int64 // the last commit's offset
}

// injected is the error that the broker returns for some commands.
type injected struct {
	code     proto.Code
	commands []proto.Command
}

func inBubble(t *testing.T, partitions int, test func(*bubble), options ...ClientOption) {
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{T: t, broker: fakebroker.NewPiped(), log: new(logText)}
		t.Cleanup(b.broker.Close)
		b.broker.Create("t", partitions)
		b.broker.SetFault(b.respond)
		b.client = connect(t, b.broker, append(options, ClientDial(b.broker.Node(1).DialPipe), b.log.option())...)
		test(b)
	})
}

// respond injects the rejection, and stands in for the offsets of a new group.
func (b *bubble) respond(m proto.Message) (f fakebroker.Fault) {
	if r := b.rejection.Load(); r != nil && slices.Contains(r.commands, m.Command()) {
		return fakebroker.Fault{Reject: r.code.Errorf("injected")}
	}
	switch m := m.(type) {
	case *proto.FetchOffsetsRequest:
		response := new(proto.FetchOffsetsResponse)
		for _, item := range m.Items {
			response.Items = append(response.Items, proto.FetchOffsetsResult{TopicID: item.TopicID, Partition: item.Partition, Committed: -1})
		}
		f.Respond = response
	case *proto.CommitOffsetRequest:
		b.committed.Store(m.Items[0].Offset)
		response := new(proto.CommitOffsetResponse)
		for _, item := range m.Items {
			response.Items = append(response.Items, proto.CommitOffsetResult{Committed: item.Offset})
		}
		f.Respond = response
	}
	return f
}

func (b *bubble) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *bubble) reject(code proto.Code, commands ...proto.Command) {
	b.rejection.Store(&injected{code, commands})
}

func (b *bubble) heal() { b.rejection.Store(nil) }

// send stores single messages, and lets the client receive each one.
func (b *bubble) send(partition, count, size int) {
	for range count {
		store(b.broker, "t", partition, 1, CompressionNone, strings.Repeat("x", size))
		synctest.Wait()
	}
}

func (b *bubble) consumer(options ...ConsumerOption) *Consumer {
	k, err := b.client.NewConsumer(options...)
	b.must(err)
	b.must(k.AssignTopic(within(b), "t", StartEarliest()))
	synctest.Wait()
	return k
}

func (b *bubble) group(options ...GroupOption) *GroupConsumer {
	g, err := b.client.NewGroupConsumer("g", append(options, GroupTopics("t"))...)
	b.must(err)
	synctest.Wait()
	return g
}

// pollOf reduces any consumer's Poll to its error.
func pollOf[T any](poll func(context.Context) (T, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := poll(ctx)
		return err
	}
}

// wantNothing checks that a poll returns neither a message nor an error.
func (b *bubble) wantNothing(poll func(context.Context) error) {
	b.Helper()
	if err := poll(within(b)); !errors.Is(err, context.DeadlineExceeded) {
		b.Fatalf("got %v, want the poll to keep waiting", err)
	}
}

// wantLoggedOnce checks that each text is in the client's log once.
func (b *bubble) wantLoggedOnce(texts ...string) {
	b.Helper()
	b.log.mu.Lock()
	defer b.log.mu.Unlock()
	for _, text := range texts {
		if all := b.log.text.String(); strings.Count(all, text) != 1 {
			b.Errorf("want %q once in the log:\n%s", text, all)
		}
	}
}

// logText collects a client's log.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logText) option() ClientOption { return ClientLogger(slog.New(slog.NewTextHandler(l, nil))) }
