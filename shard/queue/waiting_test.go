package queue_test

import (
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Whatever a job waits for, twenty windows of such jobs don't block the others, before or after a
// restart.
func TestWaitingJobsDoNotBlockOthers(t *testing.T) {
	snooze := shardtest.Outcome(proto.SettlementRelease, 1, 0, 0)
	snooze.DelayMs = 3600_000
	for name, c := range map[string]struct {
		outcome proto.SettledRange // for the jobs with the key "a"
		group   []string
		topic   []string
	}{
		"retry":       {outcome: shardtest.Outcome(proto.SettlementNack, 1, 0, 0)},
		"snooze":      {outcome: snooze},
		"priorities":  {outcome: snooze, topic: []string{"queue.priorities", "2"}},
		"ordered key": {outcome: snooze, group: []string{"order=key"}},
		"key rate":    {outcome: snooze, group: []string{"key.max.rate=1/h"}},
		"dead":        {outcome: shardtest.Outcome(proto.SettlementReject, 1, 0, 0)},
		"dead letter": {outcome: shardtest.Outcome(proto.SettlementReject, 1, 0, 0),
			topic: []string{"dead.letter.topic", "dead"}},
	} {
		t.Run(name, func(t *testing.T) {
			n := shardtest.New(t, 1)
			dead := n.Create("dead", 1).Partitions[0].ID
			id := n.Create("jobs", 1, append(c.topic, "queue.window.max", "10",
				"queue.backoff.ms", "1h")...).Partitions[0].ID
			if c.group != nil {
				alter(n, c.group...)
			}
			w := n.Worker(id, 1)
			for round := range 2 {
				n.Drop(dead)
				queuetest.Produce(n, id, proto.CodecNone, strings.Repeat("a.", 200))
				w.Lease(core.Offset(-round))
				passed := 0
				for got := append(w.Credit(1000), w.Wait(time.Second)...); len(got) > 0; got = w.NewDeliveries() {
					for _, d := range got {
						outcome := c.outcome
						if d.Offset%2 == 1 {
							outcome, passed = shardtest.Outcome(proto.SettlementAck, 1, 0, 0), passed+1
						}
						outcome.BaseOffset, outcome.NextOffset = d.Offset, d.Offset+1
						w.MustSettle(outcome)
					}
				}
				d := w.Describe()
				if passed != 200 || int(d.Delayed+d.KeyWaiting+d.Dying+d.Dead) != 200*(round+1) ||
					d.WindowRecords != 0 || name == "dead letter" && d.Dying == 0 {
					t.Fatalf("round %d: %d of 200 jobs passed the waiting ones: %+v", round, passed, d)
				}
				if name == "dead letter" { // a restart would bring its topic back
					break
				}
				shardtest.PowerLoss(n)
			}
		})
	}
}

func TestRetriesThatAreDueTogetherStayWithinTheWindow(t *testing.T) {
	n, id := shardtest.NewQueue(t, 25, "queue.window.max", "10", "queue.backoff.ms", "1m")
	w := n.Worker(id, 1)
	w.Lease(0)
	for got := w.Credit(100); len(got) > 0; got = w.NewDeliveries() {
		settleAll(w, proto.SettlementNack, got)
	}
	w.N.Clock.Advance(time.Minute)
	shardtest.WantRecords(t, "the first retries", w.Wait(time.Second), shardtest.Records(2, 0, 10))
	if g := queuetest.QueueMetrics(n, id); g.WindowsFull != 1 {
		t.Errorf("got %+v, want a full window", g)
	}
	w.Ack(2, 0, 4)
	shardtest.WantRecords(t, "after four acks", w.NewDeliveries(), shardtest.Records(2, 10, 14))
}

func TestAbortedJobsAfterASlowJobTakeNoRoom(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 0, append(settings, "queue.window.max", "100")...)
		shardtest.ProduceN(n, id, 1, 1, 10)
		w, tx := n.Worker(id, 1), n.NewKafkaTransactionalProducer("k")
		tx.Produce(id, 1200)
		tx.Abort()
		shardtest.ProduceN(n, id, 1, 3, 10)
		w.Lease(0)
		queuetest.WantOffsets(t, "while the first job runs", w.Credit(4), 0, 1202, 1203, 1204)
	})
}

func TestExpiredJobsAfterASlowJobTakeNoRoom(t *testing.T) {
	for _, policy := range []string{"drop", "dead-letter"} { // without a dead-letter topic, they become dead
		t.Run(policy, func(t *testing.T) {
			queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
				n, id := shardtest.NewQueue(t, 0, append(settings, "queue.window.max", "10", "queue.expired", policy)...)
				shardtest.ProduceN(n, id, 1, 1, 10)
				n.ProduceAttributes(id, slices.Repeat([]proto.Attributes{{ExpiresAt: n.Clock.Wall/1e6 + 1000}}, 120)...)
				shardtest.ProduceN(n, id, 1, 3, 10)
				w := n.Worker(id, 1)
				w.Wait(2 * time.Second)
				w.Lease(0)
				queuetest.WantOffsets(t, "while the first job runs", append(w.Credit(4), w.Wait(2*time.Second)...), 0, 121, 122, 123)
				if g := queuetest.QueueMetrics(n, id); g.Expired != 120 || g.Leased != 4 || g.WindowsFull != 0 {
					t.Errorf("got %+v, want 120 expired jobs and 4 in flight", g)
				}
			})
		})
	}
}

// Waiting jobs are bounded by the shard's memory. A group that has none left still gets a window's
// worth, and continues when another group frees some.
func TestWaitingJobsShareTheMemoryOfTheShard(t *testing.T) {
	const jobs = 65_536
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = jobs * 64 })
	var workers []*shardtest.Worker
	for i, p := range n.Create("jobs", 2, "queue.window.max", "5000").Partitions {
		shardtest.ProduceN(n, p.ID, 8, 10_000, 1)
		w := n.Worker(p.ID, uint32(i+1))
		w.Lease(0)
		for got := w.Credit(2 * jobs); len(got) > 0; got = w.NewDeliveries() {
			nack := shardtest.Outcome(proto.SettlementNack, 1, got[0].Offset, got[len(got)-1].Offset+1)
			nack.DelayMs = 3600_000
			w.MustSettle(nack)
		}
		if got, want := w.Describe().Delayed, []uint64{jobs, 5000}[i]; got != want {
			t.Fatalf("%d jobs wait in partition %d, want %d", got, i, want)
		}
		workers = append(workers, w)
	}
	workers[0].Disconnect()
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: workers[0].ID, LeaderEpoch: -1,
		Offset: 80_000}); a.Err != nil {
		t.Fatal(a.Err)
	}
	if got := workers[1].Wait(2 * time.Second); len(got) != 5000 {
		t.Fatalf("%d jobs were delivered after memory was freed, want 5000", len(got))
	}
}

func heapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

// useDistinctKeys gives every job its own key.
func (q *nullQueue) useDistinctKeys(t testing.TB) {
	var b proto.BatchBuilder
	r := proto.Record{Key: make([]byte, 8), Value: []byte("a value of some length")}
	q.prepare = func() {
		b.Reset(proto.CodecNone)
		for range 4 {
			binary.BigEndian.PutUint64(r.Key, binary.BigEndian.Uint64(r.Key)+1)
			_ = b.Append(&r) // Build fails without records
		}
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		q.UseBatch(batch)
	}
}

// BenchmarkMillionWaitingJobs is BenchmarkQueueTurn after a million jobs have begun to wait, each
// followed by a finished job. Compare each case with its baseline, in which none waits. It also reports
// the heap that they take, and the time to save and load their state.
func BenchmarkMillionWaitingJobs(b *testing.B) {
	const jobs = 1_000_000
	for _, name := range []string{"retries-baseline", "retries", "key-baseline", "key", "ordered-baseline", "ordered"} {
		b.Run(name, func(b *testing.B) {
			q := newNullQueue(b, "queue.backoff.ms", "1h", "queue.backoff.jitter.percent", "20")
			others, baseline := queuetest.JobBatch(q.Node, proto.CodecNone, "...."), strings.HasSuffix(name, "baseline")
			q.UseBatch(others)
			if strings.HasPrefix(name, "key") {
				alter(q.Node, "key.max.rate=1/h")
			} else if strings.HasPrefix(name, "ordered") {
				alter(q.Node, "order=key")
				q.useDistinctKeys(b)
			}
			for range 3000 { // fills the cache
				q.turn(64)
			}
			before, table := heapMiB(), &q.Machines[0].Parts(q.ID).Offsets.Table
			if q.nackEven = name == "retries" || name == "ordered"; name == "key" {
				q.UseBatch(queuetest.JobBatch(q.Node, proto.CodecNone, "a.a."))
			}
			for turns := 0; !baseline && table.Window("g").Size() < jobs; turns++ {
				if q.turn(64); turns > jobs/100 {
					b.Fatalf("deliveries stopped with %d jobs waiting: %+v", table.Window("g").Size(), queuetest.QueueMetrics(q.Node, q.ID))
				}
			}
			q.nackEven, q.settled = false, 0
			q.UseBatch(others)
			for b.Loop() {
				q.turn(64)
			}
			b.ReportMetric(float64(q.settled)/b.Elapsed().Seconds(), "records/s")
			b.ReportMetric(heapMiB()-before, "heap-MiB")
			start := time.Now()
			state := table.AppendQueues(nil)
			b.ReportMetric(time.Since(start).Seconds()*1e3, "save-ms")
			b.ReportMetric(float64(len(state))/(1<<20), "state-MiB")
			var loaded offsetstate.Table
			start = time.Now()
			if err := errors.Join(loaded.Restore(table.AppendSnapshot(nil)), loaded.RestoreQueues(state)); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(time.Since(start).Seconds()*1e3, "load-ms")
		})
	}
}
