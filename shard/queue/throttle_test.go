package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestEndlessRetriesAreThrottledAndDeleteNoJob(t *testing.T) {
	const jobs = 200
	for _, setting := range []string{"retention.unfinished=keep", "retention.unfinished=reject-producers", "message.ttl.ms=48h"} {
		t.Run(setting, func(t *testing.T) {
			key, value, _ := strings.Cut(setting, "=")
			n, id := shardtest.NewQueue(t, jobs, key, value, "retention.bytes", "1MiB",
				"queue.max.deliveries", "unlimited", "queue.backoff.ms", "0s")
			w := n.Worker(id, 1)
			w.Lease(0)
			// fail nacks every job, and returns how many of them are delayed after the wait.
			fail := func(wait time.Duration) int {
				nacks := ackEach(w.Credit(jobs))
				if len(nacks) != jobs {
					t.Fatalf("got %d jobs, want all %d", len(nacks), jobs)
				}
				for i := range nacks {
					nacks[i].Outcome, nacks[i].Reason = proto.SettlementNack, strings.Repeat("x", 250+i%2)
				}
				w.MustSettle(nacks...)
				w.Wait(wait)
				return n.Owner(id).Parts(id).Queue.Offsets.Table.Window(w.Group).Delayed()
			}
			size := func() int64 { return n.Owner(id).Parts(id).Replica.TotalBytes() }
			for i, wait := range []time.Duration{50 * time.Second, 110 * time.Second} {
				w.Wait(time.Minute)
				want := int64(2+i) << 20
				for fail(wait) == 0 {
					if size() > want+1<<19 {
						t.Fatalf("the log has %d bytes, and retries still take less than %v", size(), wait)
					}
				}
				if size() < want {
					t.Fatalf("retries take more than %v at %d bytes, want that from %d on", wait, size(), want)
				}
			}
			w.Disconnect()
			shardtest.PowerLoss(n)
			pass(n, 3*time.Minute)
			if g := queueMetrics(n, id); g.Ready != jobs || g.Throttled != 1 || g.AtRisk != 0 {
				t.Fatalf("after a restart: got %+v, want all jobs, throttled and not at risk", g)
			}

			w = n.Worker(id, 2)
			w.Lease(-1)
			snoozes := ackEach(w.Credit(jobs))
			for i := range snoozes {
				snoozes[i].Outcome, snoozes[i].DelayMs = proto.SettlementRelease, 1
			}
			w.MustSettle(snoozes[1:]...) // the first job's lease times out
			w.Wait(100 * time.Second)
			produce := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 10, Producer: -1})
			n.Send(&produce)
			w.RunUntilIdle()
			shardtest.WantRecords(t, "a new job", w.Credit(1), shardtest.Records(1, jobs, jobs+1))
			w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, jobs, jobs+1))
			shardtest.WantRecords(t, "its first retry", w.Credit(1), shardtest.Records(2, jobs, jobs+1))
			w.Ack(2, jobs, jobs+1)

			w.Wait(5 * time.Minute)
			w.MustSettle(ackEach(w.Credit(jobs))...)
			pass(n, 3*time.Minute)
			if g := queueMetrics(n, id); g.Throttled != 0 || g.Trimmed != 0 || size() > 5<<19 {
				t.Fatalf("after the acks: got %+v and %d bytes, want no throttle and the space freed", g, size())
			}
		})
	}
}
