package pulsemq

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestStorageErrorIsRetriedAndLoggedOnce(t *testing.T) {
	eachMode(t, func(t *testing.T, mode ConsumerOption) {
		c := fake(t, 1)
		c.Create("t", 1)
		store(c, "t", 0, 1, CompressionNone, "0")
		var requests atomic.Int64
		c.SetFault(func(m proto.Message) fakebroker.Fault {
			switch m.(type) {
			case *proto.FetchRequest, *proto.SubscribeRequest:
				if requests.Add(1) <= 3 {
					return fakebroker.Fault{Refuse: proto.CodeStorageError.Errorf("no such object")}
				}
			}
			return fakebroker.Fault{}
		})
		log := new(lockedLog)
		k := consumer(t, connect(t, c, ClientLogger(slog.New(slog.NewTextHandler(log, nil)))), mode)
		if err := k.AssignTopic(within(t), "t", StartEarliest()); err != nil {
			t.Fatal(err)
		}
		if got, told := read(t, k, 1); len(got) != 1 || len(told) != 0 {
			t.Fatalf("the consumer returns %v and the errors %v, want just the record", got, told)
		}
		if n := log.count("no such object"); n != 1 {
			t.Errorf("the error is logged %d times, want once", n)
		}
	})
}

func TestAWorkerPausesAfterAStorageError(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	var refusedAt atomic.Pointer[time.Time]
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		if r, ok := m.(*proto.LeaseRequest); ok && len(r.Add) > 0 && refusedAt.CompareAndSwap(nil, new(time.Now())) {
			return fakebroker.Fault{Refuse: proto.CodeStorageError.Errorf("no such object")}
		}
		return fakebroker.Fault{}
	})
	q, err := client.NewQueueConsumer("mails", QueueTopics("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close(within(t))
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	var pause time.Duration
	err = q.Handle(ctx, func(context.Context, *QueueMessage) error {
		pause = time.Since(*refusedAt.Load())
		stop()
		return nil
	})
	if pause < 500*time.Millisecond {
		t.Errorf("the job arrives %v after the error (%v), want about a second", pause, err)
	}
}
