package pulsemq

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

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
					return fakebroker.Fault{Reject: proto.CodeStorageError.Errorf("no such object")}
				}
			}
			return fakebroker.Fault{}
		})
		log := new(lockedLog)
		k := consumer(t, connect(t, c, ClientLogger(slog.New(slog.NewTextHandler(log, nil)))), mode)
		if err := k.AssignTopic(within(t), "t", StartEarliest()); err != nil {
			t.Fatal(err)
		}
		if got, reported := read(t, k, 1); len(got) != 1 || len(reported) != 0 {
			t.Fatalf("the consumer returns %v and the errors %v, want just the record", got, reported)
		}
		if n := log.count("no such object"); n != 1 {
			t.Errorf("the error is logged %d times, want once", n)
		}
	})
}

func TestAWorkerBacksOffGraduallyAfterStorageErrors(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	var q *QueueConsumer
	var failures []int // determines the wait before each LEASE; guarded by q.mu
	created := make(chan struct{})
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		if r, ok := m.(*proto.LeaseRequest); !ok || len(r.Add) == 0 {
			return fakebroker.Fault{}
		}
		<-created
		q.mu.Lock()
		defer q.mu.Unlock()
		p := q.parts[partKey{"jobs", 0}]
		if len(failures) == 4 {
			return fakebroker.Fault{}
		}
		failures = append(failures, p.failures)
		p.failures = 0 // a real broker accepts the LEASE first, which resets the count
		return fakebroker.Fault{Reject: proto.CodeStorageError.Errorf("no such object")}
	})
	q, err := client.NewQueueConsumer("mails", QueueTopics("jobs"))
	close(created)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close(within(t))
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	err = q.Handle(ctx, func(context.Context, *QueueMessage) error {
		q.mu.Lock()
		defer q.mu.Unlock()
		if n := q.parts[partKey{"jobs", 0}].storageErrors; n != 0 {
			t.Errorf("%d storage errors still count after a delivery", n)
		}
		stop()
		return nil
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	if want := []int{0, 1, 2, 3}; !slices.Equal(failures, want) {
		t.Errorf("the worker waited for %v failures (%v), want %v", failures, err, want)
	}
}
