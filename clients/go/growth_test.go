package pulsemq_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A growthLoad opens the producer or consumer that outlives its operations. It returns a function that
// runs n operations to completion.
type growthLoad func(t *testing.T, client *pulsemq.Client) func(n int)

// Work is counted in allocated bytes. A leaked timer or context shows as a live object. The broker is a
// separate process, so that its memory doesn't count.
func TestTenTimesTheOperationsCostTenTimesAndLeaveNothing(t *testing.T) {
	const few, many = 200, 2000
	for name, load := range map[string]growthLoad{
		"waiting sends":         waitingSends,
		"timed-out requests":    timedOutRequests,
		"canceled reads":        canceledReads,
		"short-lived producers": shortLivedProducers,
	} {
		t.Run(name, func(t *testing.T) {
			client := connect(t, processtest.Start(t))
			for _, topic := range []string{"sent", "empty"} {
				required(client.Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: topic, Partitions: 1}))
			}
			run := load(t, client)
			run(many) // the runtime keeps the descriptors of finished goroutines
			goroutines, start := runtime.NumGoroutine(), collectedHeap()
			run(few)
			small := collectedHeap()
			run(many)
			large := collectedHeap()
			a, b := small.TotalAlloc-start.TotalAlloc, large.TotalAlloc-small.TotalAlloc
			t.Logf("%d operations allocated %d bytes, and %d allocated %d; %d objects remain", few, a, many, b,
				int(large.HeapObjects)-int(start.HeapObjects))
			if b > 3*a*many/few {
				t.Errorf("the work grew %d times, want about %d", b/a, many/few)
			}
			processtest.Eventually(t, func() error {
				running, objects := runtime.NumGoroutine()-goroutines, int(collectedHeap().HeapObjects)-int(start.HeapObjects)
				return processtest.Want(running < few/4 && objects < many/2,
					"%d operations left %d goroutines and %d objects behind", few+many, running, objects)
			})
		})
	}
}

func required[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func collectedHeap() (stats runtime.MemStats) {
	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection
	runtime.ReadMemStats(&stats)
	return stats
}

// startCalls runs n calls concurrently, and returns a function that waits for them.
func startCalls(t *testing.T, n int, want error, call func() error) (wait func()) {
	var calls sync.WaitGroup
	for range n {
		calls.Go(func() {
			if err := call(); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
	return calls.Wait
}

// waitingSends lets the sends queue for a full buffer. It cancels half of them, and delivers the others.
func waitingSends(t *testing.T, client *pulsemq.Client) func(int) {
	const room = 50
	p := required(client.NewProducer(pulsemq.ProducerBufferMessages(room)))
	return func(n int) {
		// Messages stay in the buffer while an earlier callback blocks.
		message, gate := &pulsemq.Message{Topic: "sent"}, make(chan struct{})
		required(0, p.SendAsync(t.Context(), message, func(pulsemq.Result, error) { <-gate; <-gate }))
		gate <- struct{}{}
		for range room {
			required(0, p.SendAsync(t.Context(), message, func(pulsemq.Result, error) {}))
		}
		var arriving sync.WaitGroup
		arriving.Add(n)
		send := func(ctx context.Context) func() error {
			return func() error { return p.SendAsync(awaited{ctx, sync.OnceFunc(arriving.Done)}, message, nil) }
		}
		ctx, cancel := context.WithCancel(t.Context())
		canceled, sent := startCalls(t, n/2, context.Canceled, send(ctx)), startCalls(t, n/2, nil, send(t.Context()))
		arriving.Wait()
		cancel()
		canceled()
		close(gate)
		sent()
		required(0, p.Flush(t.Context()))
	}
}

// timedOutRequests ends the requests' context once they are all stored, as a deadline would.
func timedOutRequests(t *testing.T, client *pulsemq.Client) func(int) {
	r := required(client.NewRequester(within(t), "empty"))
	responder := required(client.NewConsumer())
	required(0, responder.AssignTopic(within(t), "sent", pulsemq.StartEarliest()))
	return func(n int) {
		ctx, expire := context.WithCancel(within(t))
		wait := startCalls(t, n, context.Canceled, func() error {
			_, err := r.Request(ctx, &pulsemq.Message{Topic: "sent"})
			return err
		})
		for n > 0 {
			n -= len(required(responder.Poll(ctx)))
		}
		expire()
		wait()
	}
}

func canceledReads(t *testing.T, client *pulsemq.Client) func(int) {
	k := required(client.NewConsumer())
	required(0, k.AssignTopic(within(t), "empty", pulsemq.StartEarliest()))
	group := required(client.NewGroupConsumer("readers", pulsemq.GroupTopics("empty")))
	worker := required(client.NewQueueConsumer("workers", pulsemq.QueueTopics("empty")))
	return func(n int) {
		for range n {
			cancelRead(t, k.Poll)
			cancelRead(t, group.Poll)
			cancelRead(t, worker.Poll)
		}
	}
}

// awaited is a context that reports when a call begins to wait for it.
type awaited struct {
	context.Context
	onWait func()
}

func (c awaited) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

func cancelRead[T any](t *testing.T, poll func(context.Context) (T, error)) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	if _, err := poll(awaited{ctx, cancel}); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want context.Canceled", err)
	}
}

func shortLivedProducers(t *testing.T, client *pulsemq.Client) func(int) {
	const concurrency = 100
	return func(n int) {
		for range n / concurrency {
			startCalls(t, concurrency, nil, func() error {
				p := required(client.NewProducer())
				_, err := p.Send(t.Context(), &pulsemq.Message{Topic: "sent"})
				return errors.Join(err, p.Close(t.Context()))
			})()
		}
	}
}
