package pulsemq

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// workerWithHeldAck returns a worker whose loop has passed jobs 0 to 2, and stopped at job 3. The broker never
// confirms the first ack, so the next two are still queued.
func workerWithHeldAck(t *testing.T) (*fakebroker.Cluster, *QueueConsumer, []*QueueMessage) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 4)
	var held atomic.Bool
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		r, ok := request.(*proto.SettleRequest)
		return fakebroker.Fault{Silent: ok && r.Deferrable && !held.Swap(true)}
	})
	q := queueConsumer(t, client, QueuePrefetch(4))
	var jobs []*QueueMessage
	for m, err := range q.Messages(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if jobs = append(jobs, m); len(jobs) == 4 {
			break
		}
		m.Ack()
	}
	until(t, "the broker holds the first ack", held.Load)
	return c, q, jobs
}

func TestAnAwaitedAckCarriesTheDeferredAcksBeforeIt(t *testing.T) {
	_, q, jobs := workerWithHeldAck(t)
	defer jobs[0].lease.conn.Close() // otherwise Close would wait for the first ack
	if err := jobs[3].Ack().Wait(within(t)); err != nil {
		t.Fatal(err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !jobs[1].final.over || !jobs[2].final.over {
		t.Error("the awaited ack was confirmed before the acks that were queued")
	}
}

func TestAReconnectedWorkerResendsAllAcksInOneUrgentRequest(t *testing.T) {
	c, _, jobs := workerWithHeldAck(t)
	var first atomic.Pointer[proto.SettleRequest]
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		if r, ok := request.(*proto.SettleRequest); ok {
			first.CompareAndSwap(nil, r)
		}
		_, drop := request.(*proto.InitProducerRequest)
		return fakebroker.Fault{DropBefore: drop}
	})
	if _, err := conn.Call[proto.InitProducerResponse](within(t), jobs[0].lease.conn, &proto.InitProducerRequest{}); !errors.Is(err, ErrDisconnected) {
		t.Fatalf("got %v, want the broker to drop the connection", err)
	}
	until(t, "the worker resends its acks", func() bool { return first.Load() != nil })
	if r := first.Load(); r.Deferrable || len(r.Ranges) != 3 || r.Ranges[1].NextOffset != 3 {
		t.Errorf("the first request is %+v, want the urgent acks of job 0 and of jobs 1 and 2, and an extension of job 3", r)
	}
}
