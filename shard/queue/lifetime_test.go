package queue_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// failingJob is a queue with the built-in retry policy, and one job that fails in every attempt.
type failingJob struct {
	topic      []string
	attributes proto.Attributes
	fail       func(w *shardtest.Worker, attempt uint32)
}

func nackAttempt(w *shardtest.Worker, attempt uint32) {
	nack := shardtest.Outcome(proto.SettlementNack, attempt, 0, 1)
	nack.Reason = "upstream said 503"
	w.MustSettle(nack)
}

// run returns the number of the job's last attempt, and the dead letters after a given time.
func (f failingJob) run(t *testing.T, duration time.Duration) (attempts uint32, dead []deadletter.Provenance) {
	config := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	n := shardtest.New(t, 1, func(o *port.Options) { o.Metadata.Defaults.Queue = config.TopicDefaults().Queue })
	n.Defaults.Queue = config.TopicDefaults().Queue // for restarts
	grave := n.Create("dead", 1).Partitions[0].ID
	id := n.Create("jobs", 1, append([]string{"dead.letter.topic", "dead"}, f.topic...)...).Partitions[0].ID
	n.ProduceAttributes(id, f.attributes)
	w := n.Worker(id, 1)
	w.Lease(0)
	for end := n.Clock.Monotonic() + int64(duration); n.Clock.Monotonic() < end; {
		for _, job := range append(w.Credit(1), w.Wait(20*time.Second)...) {
			attempts = job.Attempt
			f.fail(w, attempts)
		}
	}
	for _, r := range n.ReadAll(grave) {
		p, err := deadletter.ParseProvenance(r.Headers)
		if err != nil {
			t.Fatal(err)
		}
		dead = append(dead, p)
	}
	return attempts, dead
}

func TestNoFailingJobExpiresBeforeItsDeadLetter(t *testing.T) {
	lifetimes := map[string]failingJob{
		"topic TTL":                 {topic: []string{"message.ttl.ms", "1h"}},
		"created queue":             {topic: []string{"message.ttl.ms", "1h", "queue.backoff.ms", "1s,10s,1m,5m,15m,1h"}},
		"short topic TTL":           {topic: []string{"message.ttl.ms", "2m"}},
		"retention":                 {topic: []string{"retention.ms", "1h", "retention.unfinished", "delete"}},
		"own backoff":               {topic: []string{"message.ttl.ms", "20m", "queue.backoff.ms", "1s,6h"}},
		"own backoff and retention": {topic: []string{"retention.ms", "20m", "retention.unfinished", "delete", "queue.backoff.ms", "1s,6h"}},
		"unlimited attempts":        {topic: []string{"message.ttl.ms", "20m", "queue.max.deliveries", "unlimited"}},
		"message TTL":               {attributes: proto.Attributes{ExpiresAt: shardtest.Start.Add(10 * time.Minute).UnixMilli()}},
	}
	failures := map[string]func(*shardtest.Worker, uint32){
		"nack":    nackAttempt,
		"timeout": func(*shardtest.Worker, uint32) {},
		"crash":   func(w *shardtest.Worker, _ uint32) { w.Disconnect(); w.Lease(0) },
		"restart": func(w *shardtest.Worker, attempt uint32) {
			if attempt < 6 {
				nackAttempt(w, attempt)
				return
			}
			shardtest.PowerLoss(w.N)
			w.Lease(0)
		},
	}
	for lifetime, job := range lifetimes {
		for failure, fail := range failures {
			t.Run(lifetime+"/"+failure, func(t *testing.T) {
				job.fail = fail
				attempts, dead := job.run(t, 70*time.Minute)
				if len(dead) != 1 || attempts < 2 {
					t.Fatalf("got the dead letters %+v after %d attempts, want one after some retries", dead, attempts)
				}
				if failure == "nack" && dead[0].Text != "upstream said 503" {
					t.Errorf("the dead letter has the error %q, want the worker's", dead[0].Text)
				}
			})
		}
	}
}

func TestAFailingJobKeepsItsBackoffUntilItExpires(t *testing.T) {
	job := failingJob{topic: []string{"retention.ms", "7d", "retention.unfinished", "delete"}, fail: nackAttempt}
	if attempts, dead := job.run(t, 50*time.Minute); attempts != 6 || len(dead) != 0 {
		t.Errorf("got %d attempts and the dead letters %+v, want 6 and none", attempts, dead)
	}
}

func TestRetentionWaitsOnlyForJobsThatWereAttempted(t *testing.T) {
	failures := map[string]func(*shardtest.Worker){
		"slow attempt": func(w *shardtest.Worker) {
			for range 30 {
				w.Wait(10 * time.Second)
				w.MustSettle(shardtest.Outcome(proto.SettlementExtend, 1, 0, 1))
			}
			nackAttempt(w, 1)
		},
		"no worker": func(w *shardtest.Worker) { nackAttempt(w, 1); w.Disconnect() },
		"paused":    func(w *shardtest.Worker) { nackAttempt(w, 1); alter(w.N, "paused=true") },
		"ordered":   func(w *shardtest.Worker) { nackAttempt(w, 1); alter(w.N, "order=key") },
		"restart":   func(w *shardtest.Worker) { shardtest.PowerLoss(w.N) },
	}
	for _, lifetime := range [][]string{{"message.ttl.ms", "1m"}, {"retention.ms", "1m", "retention.unfinished", "delete"}} {
		for name, fail := range failures {
			t.Run(lifetime[0]+"/"+name, func(t *testing.T) {
				n := shardtest.New(t, 1)
				dead := n.Create("dead", 1).Partitions[0].ID
				id := n.Create("jobs", 1, append([]string{"dead.letter.topic", "dead", "queue.backoff.ms", "1h"}, lifetime...)...).Partitions[0].ID
				shardtest.ProduceN(n, id, 1, 5, 10)
				w := n.Worker(id, 1)
				w.Lease(0)
				queuetest.WantOffsets(t, "the first attempt", w.Credit(1), 0)
				fail(w)
				for range 60 {
					w.Wait(5 * time.Second)
				}
				queuetest.WantLogStart(n, id, "after the lifetime", 5)
				if got := len(n.ReadAll(dead)); got != 1 {
					t.Errorf("got %d dead letters, want one for the job that was attempted", got)
				}
			})
		}
	}
}

// Without workers, only the sweeper can end the wait of retention.
func TestRetentionContinuesAfterARestartWithoutWorkers(t *testing.T) {
	for _, settings := range [][]string{nil, {"order=key"}, {"order=key", "paused=true"}} {
		for _, priorities := range []string{"1", "3"} {
			for _, target := range []string{"dead", ""} {
				t.Run(fmt.Sprint(settings, priorities, target), func(t *testing.T) {
					n := shardtest.New(t, 1)
					n.Create("dead", 1)
					id := n.Create("jobs", 1, "dead.letter.topic", target, "queue.backoff.ms", "1h", "message.ttl.ms", "1m",
						"queue.priorities", priorities).Partitions[0].ID
					shardtest.ProduceN(n, id, 5, 1, 10)
					w := n.Worker(id, 1)
					w.Lease(0)
					queuetest.WantOffsets(t, "the first attempts", w.Credit(2), 0, 1)
					nackAttempt(w, 1)
					w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 1, 2))
					if settings != nil {
						alter(n, settings...)
					}
					shardtest.PowerLoss(n)
					for range 60 {
						w.Wait(5 * time.Second)
					}
					queuetest.WantLogStart(n, id, "after the lifetime", 5)
				})
			}
		}
	}
}
