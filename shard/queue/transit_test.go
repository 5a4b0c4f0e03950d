package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// largeJobs returns a worker that has been pushed jobs of 300 kB, each in its own delivery. Their leases
// last for a second, and an expired lease dead-letters its job.
func largeJobs(t *testing.T, count int) *shardtest.Worker {
	n, id := shardtest.NewQueue(t, 0, "queue.ack.timeout.ms", "1000", "queue.max.deliveries", "1")
	shardtest.ProduceN(n, id, count, 1, 300_000)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "pushed", w.Credit(uint32(count)), shardtest.Records(1, 0, int64(count)))
	return w
}

// Each job takes half a second to arrive. The response to the first ack queues behind the other jobs, so
// the worker can't send their acks until the last one has arrived.
func TestLeasesOutlastASlowLink(t *testing.T) {
	w := largeJobs(t, 10)
	w.Wait(500 * time.Millisecond)
	w.Ack(1, 0, 1)
	w.Wait(4500 * time.Millisecond)
	w.WantState(1, 10, 0, 9, 0, 0)
	w.Ack(1, 1, 10)
	w.WantState(10, 10, 0, 0, 0, 0)
}

// A job that has just arrived is extended half a lease later, even if a later job is acked first.
func TestLateJobCanStillBeExtended(t *testing.T) {
	w := largeJobs(t, 10)
	w.Wait(5 * time.Second)
	w.Ack(1, 0, 8)
	w.Ack(1, 9, 10)
	w.Wait(500 * time.Millisecond)
	w.MustSettle(shardtest.Outcome(proto.SettlementExtend, 1, 8, 9))
	w.WantState(8, 10, 0, 1, 0, 0)
}

func TestFrozenWorkerLosesLargeJobs(t *testing.T) {
	for jobs, limit := range map[int]time.Duration{
		1:  5700 * time.Millisecond, // a lease, and 300 kB at 64 KiB/s
		10: 9100 * time.Millisecond, // nine leases
	} {
		w := largeJobs(t, jobs)
		w.Wait(limit)
		if d := w.Describe(); d.Leased != 0 || d.Dead != uint64(jobs) {
			t.Errorf("after %v, expected all %d leases to have expired: %+v", limit, jobs, d)
		}
	}
}

// The ack of a later job proves that the link is fast.
func TestLeaseOnAFastLinkExpiresOnTime(t *testing.T) {
	w := largeJobs(t, 10)
	w.Ack(1, 1, 10)
	w.Wait(1050 * time.Millisecond)
	if d := w.Describe(); d.Leased != 0 || d.Dead != 1 {
		t.Errorf("expected the lease to have expired: %+v", d)
	}
}
