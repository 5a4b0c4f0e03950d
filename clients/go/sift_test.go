package pulsemq

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// TestOnlyTheBadMessageFails has a broker refuse whole batches for what some of their records are.
func TestOnlyTheBadMessageFails(t *testing.T) {
	const messages, latest = 200, 1_000_000
	random := rand.New(rand.NewPCG(1, 2))
	late := func(n int64) *Message { return &Message{Timestamp: time.UnixMilli(latest + n)} }
	good := func() *Message {
		return &Message{Key: []byte("k"), Timestamp: time.UnixMilli(latest - random.Int64N(1000))}
	}
	noKey := func() *Message { return &Message{Timestamp: time.UnixMilli(latest)} }
	for name, test := range map[string]struct {
		bad func(i int) *Message // nil for a good one
		// at most; without finding out it would be one for each message
		requests int
	}{
		"one late":       {func(i int) *Message { return pick(i == 100, late(1)) }, 12},
		"the first late": {func(i int) *Message { return pick(i == 0, late(1)) }, 12},
		"some late": {func(i int) *Message { return pick(i%40 == 7, late(int64(i))) },
			60},
		"all late":            {func(int) *Message { return late(5) }, 3},
		"all later and later": {func(i int) *Message { return late(int64(i + 1)) }, 40},
		"one without a key":   {func(i int) *Message { return pick(i == 100, noKey()) }, 16},
		"many without a key":  {func(i int) *Message { return pick(i%20 > 16, noKey()) }, 60},
		"all without a key":   {func(int) *Message { return noKey() }, 3},
		"late and without keys": {func(i int) *Message {
			return pick(i%50 == 3,
				[]*Message{late(2), noKey()}[i/50%2])
		}, 60},
	} {
		for _, idempotent := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, idempotent %v", name, idempotent), func(t *testing.T) {
				c := fake(t, 1)
				c.Create("t", 1)
				c.SetFault(func(m proto.Message) fakebroker.Fault {
					r, ok := m.(*proto.ProduceRequest)
					if !ok {
						return fakebroker.Fault{}
					}
					if proto.Batch(r.Batch).MaxTimestamp() > latest {
						return fakebroker.Fault{Reject: &proto.Error{Code: proto.CodeInvalidTimestamp}}
					}
					var it proto.RecordIterator
					for it.Reset(r.Batch, 1<<20); it.Next(); {
						if it.Record().Key == nil {
							return fakebroker.Fault{Reject: &proto.Error{Code: proto.CodeInvalidRequest}}
						}
					}
					return fakebroker.Fault{}
				})
				p := producer(t, connect(t, c), ProducerLinger(10*time.Second),
					ProducerIdempotence(idempotent))
				ctx := within(t)
				want := []string{"first", "second"}
				if _, err := p.Send(ctx, &Message{Topic: "t", Key: []byte("k"),
					Value: []byte(want[0]), Timestamp: time.UnixMilli(1)}); err != nil {
					t.Fatal(err)
				}
				// One that is in flight keeps those behind it together in a batch.
				c.Node(1).Stall()
				if err := p.SendAsync(ctx, &Message{Topic: "t", Key: []byte("k"),
					Value: []byte(want[1]), Timestamp: time.UnixMilli(1)}, nil); err != nil {
					t.Fatal(err)
				}
				until(t, "it is in flight", func() bool {
					q := (*(*p.topics.Load())["t"].queues.Load())[0]
					q.mu.Lock()
					defer q.mu.Unlock()
					return len(q.inFlight) == 1
				})
				before := c.Requests(proto.CommandProduce)
				var mu sync.Mutex
				results := 0
				for i := range messages {
					m := test.bad(i)
					bad := m != nil
					if !bad {
						m = good()
						want = append(want, fmt.Sprint(i))
					}
					m.Topic, m.Value = "t", fmt.Append(nil, i)
					if err := p.SendAsync(ctx, m, func(_ Result, err error) {
						mu.Lock()
						defer mu.Unlock()
						results++
						if bad != (errors.Is(err, ErrInvalidTimestamp) ||
							errors.Is(err, ErrInvalidRequest)) || !bad && err != nil {
							t.Errorf("message %d: %v", i, err)
						}
					}); err != nil {
						t.Fatal(err)
					}
				}
				c.Node(1).Resume()
				if err := p.Close(ctx); err != nil {
					t.Fatal(err)
				}
				if got := values(c, "t", 0); !slices.Equal(got, want) || results != messages {
					t.Errorf("%d results; stored %v, want %v", results, got, want)
				}
				if n := c.Requests(proto.CommandProduce) - before; n > test.requests {
					t.Errorf("%d requests", n)
				}
			})
		}
	}
}

func pick(bad bool, m *Message) *Message {
	if bad {
		return m
	}
	return nil
}
