package pulsemq_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A job on its only attempt is snoozed, listed, retried by an operator, and finally dead-lettered.
func TestRealBrokerQueueSnoozeAndRetryNow(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	a := client.Admin()
	spec := pulsemq.QueueSpec{Name: "t", Group: "q", Partitions: 1,
		Config: map[string]string{"queue.max.deliveries": "1"}}
	for _, existed := range []bool{false, true} {
		want := pulsemq.CreatedQueue{Topic: "t", Partitions: 1, Group: "q", Attempts: "1",
			DeadLetterTopic: "t.dead", Backoff: pulsemq.QueueDefaultBackoff, TopicExisted: existed}
		if got, err := a.CreateQueue(within(t), spec); err != nil || got != want {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}
	const jobs = 250 // more than two pages
	produceMany(t, client, 0, jobs, 1)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	defer r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
		if err := m.Snooze(0).Wait(ctx); m.Attempt != 1 || !errors.Is(err, pulsemq.ErrInvalidTimeout) {
			t.Errorf("attempt %d, and a snooze without a duration returns %v", m.Attempt, err)
		}
		r.deliver(m)
		return pulsemq.Snooze(time.Hour)
	})()
	waitFor := func(retrying, deliveries int) {
		t.Helper()
		processtest.Eventually(t, func() bool {
			// Count the deliveries first, so that the list shows the snoozes that followed them.
			listed, delivered := 0, 0
			r.mu.Lock()
			for _, n := range r.seen {
				delivered += n
			}
			r.mu.Unlock()
			for job, err := range a.RetryingJobs(within(t), "q") {
				if listed++; err != nil || job.Attempt != 0 {
					t.Fatalf("%+v, %v", job, err)
				}
			}
			return listed == retrying && delivered == deliveries
		})
	}
	waitFor(jobs, jobs)
	if n, err := a.RetryNow(within(t), "q", "t", 0, 7, 9); n != 2 || err != nil {
		t.Fatalf("retried %d jobs: %v", n, err)
	}
	waitFor(jobs, jobs+2)
	if n, err := a.CancelRetries(within(t), "q", "t", 0, 1, jobs); n != jobs-1 || err != nil {
		t.Fatalf("canceled %d retries: %v", n, err)
	}
	waitFor(1, jobs+2)
	processtest.Eventually(t, func() bool {
		d, err := a.DescribeTopic(within(t), "t.dead")
		processtest.Must(t, err)
		return d.Partitions[0].HighWatermark == jobs-1
	})
}

// Workers close while jobs are on their way to them, and no job loses an attempt.
func TestRealBrokerQueueClosesWithoutUsingAttempts(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	queueTopic(t, client, 4, nil)
	const jobs = 4_000
	produceMany(t, client, 0, jobs, 4)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	for r.done() < jobs {
		before := r.done()
		stop := r.consume(client, func(ctx context.Context, m *pulsemq.QueueMessage) error {
			if m.Attempt != 1 {
				t.Errorf("job %s arrived as attempt %d", m.Value, m.Attempt)
			}
			r.ack(ctx, m)
			return nil
		}, pulsemq.QueueConcurrency(64), pulsemq.QueuePrefetch(256))
		processtest.Eventually(t, func() bool { return r.done() > before })
		stop()
	}
}

// Without a backlog, the broker defers automatic acks. Half of the handlers finish just as the worker closes.
func TestRealBrokerClosingWorkersLoseNoAutomaticAck(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	queueTopic(t, client, 1, nil)
	const jobs = 3_000 // more than the ranges that fit in one request
	produceMany(t, client, 0, jobs, 1)
	r := &queueRun{t: t, seen: map[string]int{}, acked: map[string]bool{}}
	var started atomic.Int64
	closing := make(chan struct{})
	stop := r.consume(client, func(_ context.Context, m *pulsemq.QueueMessage) error {
		if started.Add(1); m.Offset%2 == 0 {
			<-closing
		}
		return nil
	}, pulsemq.QueueConcurrency(jobs))
	processtest.Eventually(t, func() bool { return started.Load() == jobs })
	close(closing)
	stop()
	settled(t, client)
}

func TestRealBrokerCreateQueueCompletesAnExistingTopic(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	for _, test := range []struct {
		spec pulsemq.QueueSpec
		dead string
	}{
		{pulsemq.QueueSpec{Name: "plain"}, "plain.dead"},
		{pulsemq.QueueSpec{Name: "named", Config: map[string]string{"dead.letter.topic": "failed"}}, "failed"},
		{pulsemq.QueueSpec{Name: "none", Config: map[string]string{"dead.letter.topic": ""}}, ""},
		{pulsemq.QueueSpec{Name: "kept", KeepTopic: true}, ""},
	} {
		groupTopic(t, client, test.spec.Name, 1, 0)
		for _, updated := range []bool{test.dead != "", false} {
			q, err := client.Admin().CreateQueue(within(t), test.spec)
			if err != nil || q.DeadLetterTopic != test.dead || q.Updated != updated {
				t.Errorf("got %+v and %v, want the dead-letter topic %q and Updated %t", q, err, test.dead, updated)
			}
		}
	}
}

func TestRealBrokerSeekGroupRefusesATopicThatAQueueGroupDoesNotConsume(t *testing.T) {
	t.Parallel()
	client, ctx := processtest.Start(t).Connect(), within(t)
	_, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: "jobs"})
	processtest.Must(t, err)
	groupTopic(t, client, "other", 1, 1)
	start := map[uint32]int64{0: 0}
	if err := client.Admin().SeekGroup(ctx, "jobs", "other", start, false); !errors.Is(err, pulsemq.ErrInvalidRequest) {
		t.Errorf("got %v, want INVALID_REQUEST", err)
	}
	processtest.Must(t, client.Admin().SeekGroup(ctx, "jobs", "jobs", start, false))
}

func TestRealBrokerOnlyAPurgeDropsDeadJobs(t *testing.T) {
	t.Parallel()
	client, ctx := connect(t, processtest.Start(t)), within(t)
	a := client.Admin()
	queueTopic(t, client, 1, nil)
	produceMany(t, client, 0, 3, 1)
	stop := (&queueRun{t: t}).consume(client, func(_ context.Context, m *pulsemq.QueueMessage) error {
		if m.Offset == 0 {
			return pulsemq.Rejected(errors.New("invalid"))
		}
		return nil
	})
	state := func() pulsemq.QueuePartition {
		partitions, err := a.DescribeQueue(ctx, "q")
		if err != nil || len(partitions) == 0 {
			return pulsemq.QueuePartition{}
		}
		return partitions[0]
	}
	processtest.Eventually(t, func() bool { p := state(); return p.Dead == 1 && p.HighOffset == 3 && p.Leased == 0 })
	stop()
	for _, to := range []int64{2, 3} {
		if err := a.SeekGroup(ctx, "q", "t", map[uint32]int64{0: to}, false); !errors.Is(err, pulsemq.ErrInvalidRequest) || state().Dead != 1 {
			t.Errorf("a reset to offset %d returned %v and left %d dead jobs, want INVALID_REQUEST and 1", to, err, state().Dead)
		}
	}
	processtest.Must(t, a.PurgeQueue(ctx, "q", "t", map[uint32]int64{0: 3}, false))
	if p := state(); p.Dead != 0 || p.LowOffset != 3 {
		t.Errorf("got %+v after the purge, want no jobs", p)
	}
}
