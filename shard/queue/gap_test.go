package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestJobsWaitForAnOpenTransaction(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 5, settings...)
		tx := n.NewTransactionalProducer("a")
		tx.Produce(id, 3)
		shardtest.ProduceN(n, id, 1, 2, 10)
		w := n.Worker(id, 1)
		w.Lease(0)
		shardtest.WantRecords(t, "open", w.Credit(20), shardtest.Records(1, 0, 5))
		if d, g := w.Describe(), queuetest.QueueMetrics(n, id); d.HighWatermark != 5 || d.Available != 0 || g.Ready != 0 {
			t.Errorf("blocked jobs count as ready: %+v, %+v", d, g)
		}
		tx.Commit()
		w.RunUntilIdle()
		shardtest.WantRecords(t, "committed", w.NewDeliveries(), shardtest.Records(1, 5, 10))
	})
}

func TestWorkerPassesAnAbortedTransactionLargerThanTheWindow(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 0, append(settings, "queue.window.max", "1000")...)
		w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
		tx.Produce(id, 2500)
		tx.Abort()
		tx.Produce(id, 1)
		tx.Commit()
		w.Lease(0)
		shardtest.WantRecords(t, "after the gap", w.Credit(1), shardtest.Records(1, 2501, 2502))
		if s := n.Owner(id).Store.Stats(); s.ReadsCached+s.ReadsDisk > 50 {
			t.Errorf("passing the gap took %d reads", s.ReadsCached+s.ReadsDisk)
		}
		w.Ack(1, 2501, 2502)
		w.WantState(2503, 2503, 0, 0, 0, 0)
	})
}

func TestFinalGapIsNoBacklogAndTakesNoRoom(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 5, append(settings, "queue.window.max", "10")...)
		w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
		tx.Produce(id, 30)
		tx.Abort()
		w.Lease(0)
		if d, g := w.Describe(), queuetest.QueueMetrics(n, id); d.HighWatermark != max(5, d.HighOffset) ||
			d.Available != 5 || g.Ready != 5 {
			t.Errorf("got %+v and %d ready jobs, want 5 and none after the window", d, g.Ready)
		}
		shardtest.WantRecords(t, "before the gap", w.Credit(20), shardtest.Records(1, 0, 5))
		if g := queuetest.QueueMetrics(n, id); g.Ready != 0 || g.Records != 5 || g.WindowsFull != 0 {
			t.Errorf("got %+v, want 5 jobs in the window and none ready", g)
		}
		w.Ack(1, 0, 5)
		w.WantState(36, 36, 0, 0, 0, 0)
	})
}

func TestRetentionDeletesAFinalGapWithoutWorkers(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "retention.ms", "1h")
	w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
	w.Lease(0)
	w.Credit(5)
	w.Ack(1, 0, 5)
	w.Disconnect()
	tx.Produce(id, 3)
	tx.Abort()
	queuetest.Pass(n, 70*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", 9)
	if g := queuetest.QueueMetrics(n, id); g.Retaining != 0 || g.Trimmed != 0 || g.Ready != 0 {
		t.Errorf("got %+v, want no retained, deleted or ready jobs", g)
	}
}

func TestAbortedJobsDoNotCountAsExpired(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "message.ttl.ms", "1s")
	w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
	tx.Produce(id, 3)
	tx.Abort()
	n.Clock.Advance(2 * time.Second)
	n.RunUntilIdle()
	shardtest.ProduceN(n, id, 1, 1, 10)
	w.Lease(0)
	shardtest.WantRecords(t, "after the gap", w.Credit(10), shardtest.Records(1, 4, 5))
	if g := queuetest.QueueMetrics(n, id); g.Expired != 0 {
		t.Errorf("%d aborted jobs count as expired", g.Expired)
	}
}

func TestGapsDoNotCountTowardTheDepth(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "queue.window.max", "100")
	w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
	w.Lease(0)
	for i := range 10 {
		tx.Produce(id, 1)
		if tx.Commit(); i%3 == 0 {
			tx.Produce(id, 500)
			tx.Abort()
		}
	}
	w.Describe() // starts the count
	for _, want := range []uint64{10, 7} {
		w.RunUntilIdle()
		if d, g := w.Describe(), queuetest.QueueMetrics(n, id); d.Ready != want || d.Available != want || g.Ready != int64(want) {
			t.Errorf("got %+v and %d ready jobs, want %d", d, g.Ready, want)
		}
		w.Credit(3)
	}
}
