package queue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestEndlessRetriesAreReportedAndDeleteNoJob(t *testing.T) {
	const jobs = 200
	for _, setting := range []string{"retention.unfinished=keep", "retention.unfinished=reject-producers", "message.ttl.ms=48h"} {
		t.Run(setting, func(t *testing.T) {
			key, value, _ := strings.Cut(setting, "=")
			n, id := shardtest.NewQueue(t, jobs, key, value, "retention.bytes", "1MiB",
				"queue.max.deliveries", "unlimited", "queue.backoff.ms", "0s")
			w := n.Worker(id, 1)
			w.Lease(0)
			size := func() int64 { return n.Owner(id).Parts(id).Replica.TotalBytes() }
			for size() < 3<<20 {
				nacks := queuetest.AckEach(w.Credit(jobs))
				if len(nacks) != jobs {
					t.Fatalf("got %d jobs, want all %d", len(nacks), jobs)
				}
				for i := range nacks {
					nacks[i].Outcome, nacks[i].Reason = proto.SettlementNack, strings.Repeat("x", 250+i%2)
				}
				w.MustSettle(nacks...)
				w.Wait(time.Minute)
			}
			w.Disconnect()
			shardtest.PowerLoss(n)
			queuetest.Pass(n, 3*time.Minute)
			if g := queuetest.QueueMetrics(n, id); g.Ready != jobs || g.Oversized != 1 || g.AtRisk != 0 {
				t.Fatalf("after a restart: got %+v, want all jobs, oversized and not at risk", g)
			}

			w = n.Worker(id, 2)
			w.Lease(-1)
			w.MustSettle(queuetest.AckEach(w.Credit(jobs))...)
			queuetest.Pass(n, 3*time.Minute)
			if g := queuetest.QueueMetrics(n, id); g.Oversized != 0 || g.Trimmed != 0 || size() > 5<<19 {
				t.Fatalf("after the acks: got %+v and %d bytes, want the space freed", g, size())
			}
		})
	}
}
