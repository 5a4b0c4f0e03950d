package cold_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestABadBucketCostsAJobNoAttempt(t *testing.T) {
	for _, priorities := range []string{"1", "2"} { // with 2, a scanner reads ahead of the deliveries
		for name, spoil := range map[string]func(*broker){
			"held":    (*broker).hold,
			"timeout": func(b *broker) { b.failWith(mem.ErrTimeout) },
			"missing": func(b *broker) { b.failWith(core.ErrObjectMissing) },
		} {
			t.Run(name+priorities, func(t *testing.T) {
				b := offloaded(t, 100, "queue.priorities", priorities, "dead.letter.topic", "dead")
				spoil(b)
				w := b.Worker(b.id, 1)
				w.Lease(0)
				if got := append(w.Credit(100), w.Wait(5*time.Minute)...); len(got) > 0 || b.responseBytes() != 0 {
					t.Fatalf("got %v, with %d bytes reserved", got, b.responseBytes())
				}
				if name == "missing" {
					shardtest.WantCode(t, w.Errors[0], proto.CodeStorageError)
				} else if len(w.Errors) > 0 {
					t.Fatal(w.Errors)
				}
				b.heal()
				if name == "missing" {
					w.Lease(0)
				}
				var got []shardtest.Delivered
				for range 10 {
					got = append(got, w.Wait(2*time.Second)...)
				}
				shardtest.WantRecords(t, "after the bucket is back", got, shardtest.Records(1, 0, 100))
			})
		}
	}
}

func TestAWorkerThatHoldsJobsGetsNoStorageError(t *testing.T) {
	b := offloaded(t, 10, "queue.ack.timeout.ms", "1h")
	w := b.Worker(b.id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "the first block", w.Credit(4), shardtest.Records(1, 0, 4))
	b.failWith(core.ErrObjectMissing)
	w.Credit(4)
	if w.Wait(time.Minute); b.cache().ColdFailures == 0 || len(w.Errors) > 0 {
		t.Fatalf("after %d failed downloads, the worker has the errors %v", b.cache().ColdFailures, w.Errors)
	}
}

func TestACorruptJobWaitsForAnIntactObjectOrATrim(t *testing.T) {
	for _, priorities := range []string{"1", "2"} {
		for fix, from := range map[string]int64{"put back": 0, "trim": 1} {
			t.Run(fix+priorities, func(t *testing.T) {
				b := offloaded(t, 4, "queue.priorities", priorities)
				b.corrupt(0)
				w := b.Worker(b.id, 1)
				w.Lease(0)
				if got := slices.Concat(w.Credit(10), w.Wait(time.Minute), w.Wait(time.Minute), w.Wait(time.Minute)); len(got) > 0 || len(w.Errors) == 0 {
					t.Fatalf("got %v and the errors %v", got, w.Errors)
				}
				shardtest.WantCode(t, w.Errors[0], proto.CodeStorageError)
				if fix == "trim" {
					b.One(mail.Request{Kind: mail.RequestTrim, Partition: b.id, LeaderEpoch: -1, Offset: 1})
				} else {
					b.corrupt(0) // undoes it
				}
				w.Lease(0)
				var got []shardtest.Delivered
				for range 10 {
					got = append(got, w.Wait(2*time.Second)...)
				}
				shardtest.WantRecords(t, "afterward", got, shardtest.Records(1, from, 4))
			})
		}
	}
}

func TestDeadLetteringWaitsForTheBucket(t *testing.T) {
	b := newBroker(t, scaled, "dead.letter.topic", "dead", "queue.ack.timeout.ms", "1h")
	dead := b.View.TopicByName("dead").Partitions[0].ID
	b.produce(1)
	w := b.Worker(b.id, 1)
	w.Lease(0)
	w.Credit(1)
	b.offload()
	b.failWith(core.ErrObjectMissing)
	w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, 1))
	if w.Wait(time.Minute); b.gets == 0 || w.Describe().Dying != 1 {
		t.Fatalf("after %d requests: %+v", b.gets, w.Describe())
	}
	b.heal()
	w.Wait(2 * time.Minute)
	if deadLetters := b.ReadAll(dead); len(deadLetters) != 1 || len(deadLetters[0].Value) != valueBytes {
		t.Fatalf("got %d dead letters", len(deadLetters))
	}
}

func TestOffloadedJobsExpireWithoutAWorker(t *testing.T) {
	b := offloaded(t, 20, "dead.letter.topic", "dead", "message.ttl.ms", "1h", "queue.expired", "dead-letter")
	w := b.Worker(b.id, 1)
	w.Lease(0)
	w.Disconnect()
	b.wait(10 * time.Minute)
	if lags := b.Owner(b.id).Snapshot().Lags; b.gets > 0 || len(lags) != 1 || lags[0].Nanos < int64(10*time.Minute) {
		t.Fatalf("%d requests before any job has expired; the lag is %+v", b.gets, lags)
	}
	b.wait(time.Hour)
	b.wait(time.Minute)
	if n := len(b.ReadAll(b.View.TopicByName("dead").Partitions[0].ID)); n != 20 {
		t.Errorf("got %d dead letters, want 20", n)
	}
}

func TestAnOffloadedRetryDoesNotHoldBackLocalJobs(t *testing.T) {
	for _, priorities := range []string{"1", "2"} {
		for name, spoil := range map[string]func(*broker){
			"held":    (*broker).hold,
			"timeout": func(b *broker) { b.failWith(mem.ErrTimeout) },
			"missing": func(b *broker) { b.failWith(core.ErrObjectMissing) },
		} {
			t.Run(name+priorities, func(t *testing.T) {
				b := newBroker(t, scaled, "queue.priorities", priorities, "queue.ack.timeout.ms", "1h")
				b.produce(2)
				w := b.Worker(b.id, 1)
				w.Lease(0)
				w.Credit(100)
				w.Ack(1, 1, 2)
				b.offload()
				spoil(b)
				w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
				for offset := int64(2); offset < 6; offset++ {
					got := slices.Concat(w.Wait(time.Minute), w.Wait(time.Minute))
					w.Take(b.Ask(b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 1, Value: valueBytes, Producer: -1})))
					shardtest.WantRecords(t, "without the bucket", append(got, w.NewDeliveries()...),
						shardtest.Records(1, offset, offset+1))
					w.Ack(1, offset, offset+1)
				}
				if b.gets == 0 || len(w.Errors) > 0 {
					t.Fatalf("after %d requests, the worker has the errors %v", b.gets, w.Errors)
				}
				b.heal()
				shardtest.WantRecords(t, "after the bucket is back", slices.Concat(w.Wait(10*time.Second),
					w.Wait(10*time.Second)), shardtest.Records(2, 0, 1))
			})
		}
	}
}

// The waiting jobs would fill the window, and the new leader doesn't know their keys and priorities.
func TestOffloadedWaitingJobsDoNotHoldBackLocalJobsAfterARestart(t *testing.T) {
	for _, c := range []struct{ priorities, setting, value string }{
		{"1", "key.max.rate", "unlimited"},
		{"2", "key.max.rate", "unlimited"},
		{"1", "key.max.rate", "1000"},
		{"2", "key.max.in.flight", "5"},
		{"1", "order", "key"},
	} {
		for outcome, attempt := range map[proto.Settlement]uint32{proto.SettlementNack: 2, proto.SettlementRelease: 1} {
			t.Run(fmt.Sprint(c, outcome), func(t *testing.T) {
				b := newBroker(t, scaled, "queue.priorities", c.priorities, "queue.ack.timeout.ms", "1h", "queue.window.max", "3")
				b.produce(3)
				w := b.Worker(b.id, 1)
				w.Lease(0)
				w.Credit(3)
				later := shardtest.Outcome(outcome, 1, 0, 3)
				later.DelayMs = 1
				w.MustSettle(later)
				if a := b.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterQueueRequest{Group: "g",
					Set: []proto.TopicConfig{{Key: c.setting, Value: c.value}}}}); a.Err != nil {
					t.Fatal(a.Err)
				}
				b.offload()
				b.failWith(mem.ErrTimeout)
				shardtest.PowerLoss(b.Node)
				b.wait(time.Second) // the retries become due
				b.produce(1)
				w = b.Worker(b.id, 2)
				w.Lease(-1)
				wait := func() []shardtest.Delivered {
					return slices.Concat(w.Wait(10*time.Second), w.Wait(10*time.Second), w.Wait(10*time.Second))
				}
				retries := shardtest.Records(attempt, 0, 3)
				if got := append(w.Credit(100), wait()...); c.setting == "order" {
					retries = retries[:1] // the jobs share a key
					shardtest.WantRecords(t, "while the older jobs' keys are unknown", got, nil)
				} else {
					shardtest.WantRecords(t, "without the bucket", got, shardtest.Records(1, 3, 4))
					w.Ack(1, 3, 4)
				}
				if b.gets == 0 || len(w.Errors) > 0 {
					t.Fatalf("after %d requests, the worker has the errors %v", b.gets, w.Errors)
				}
				b.heal()
				shardtest.WantRecords(t, "after the bucket is back", wait(), retries)
			})
		}
	}
}

// Without memory for more waiting jobs, a window holds only queue.window.max of them.
func TestAMissingRetryIsReportedOnceTheWindowIsFull(t *testing.T) {
	const window = 4
	for _, priorities := range []string{"1", "2"} {
		for _, missing := range []int64{window - 1, window} {
			t.Run(fmt.Sprint(priorities, "/", missing), func(t *testing.T) {
				b := newBroker(t, scaled, "queue.priorities", priorities, "queue.ack.timeout.ms", "1h",
					"queue.window.max", strconv.Itoa(window))
				b.Owner(b.id).Options.MemoryBytes = 1
				b.produce(int(missing))
				w := b.Worker(b.id, 1)
				w.Lease(0)
				w.Credit(100)
				b.offload()
				b.Bucket.Hold = func(op *core.BucketOp) bool { return op.Kind == core.BucketPut } // later jobs stay local
				b.failWith(core.ErrObjectMissing)
				w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, missing))
				wait := func() { // for longer than the worker's leases could last
					for range 20 {
						w.Wait(5 * time.Minute)
					}
				}
				if wait(); len(w.Errors) > 0 {
					t.Fatalf("no job waits for room, but the worker has the errors %v", w.Errors)
				}
				end := missing + 2*window
				w.Take(b.Ask(b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 2 * window, Value: 1, Producer: -1})))
				for offset := missing; offset < end && missing < window; offset++ {
					shardtest.WantRecords(t, "a local job", w.Wait(time.Second), shardtest.Records(1, offset, offset+1))
					w.Ack(1, offset, offset+1)
				}
				if wait(); len(w.Errors) > 0 != (missing == window) || int64(b.parts().Log.LocalStart()) != missing {
					t.Fatalf("with local jobs from %d, the worker has the errors %v", b.parts().Log.LocalStart(), w.Errors)
				}
				if missing < window {
					return
				}
				shardtest.WantCode(t, w.Errors[0], proto.CodeStorageError)
				b.heal()
				w.Lease(0)
				got := slices.Concat(w.Wait(10*time.Second), w.Wait(10*time.Second))
				w.Ack(2, 0, missing)
				shardtest.WantRecords(t, "after the object is back", append(got, w.NewDeliveries()...),
					append(shardtest.Records(2, 0, missing), shardtest.Records(1, missing, missing+window)...))
			})
		}
	}
}

func TestLocalJobsDoNotOvertakeAnOffloadedBacklog(t *testing.T) {
	b := offloaded(t, 2)
	b.produce(2)
	b.hold()
	w := b.Worker(b.id, 1)
	w.Lease(0)
	got := slices.Concat(w.Credit(10), w.Wait(time.Minute))
	b.heal()
	shardtest.WantRecords(t, "in order", append(got, w.Wait(time.Second)...), shardtest.Records(1, 0, 4))
}

// The worker takes one job at a time, and each takes longer than the cache keeps an unused block.
func TestLocalJobsCannotStarveAnOffloadedRetry(t *testing.T) {
	b := newBroker(t, scaled, "queue.ack.timeout.ms", "1h")
	b.produce(1)
	w := b.Worker(b.id, 1)
	w.Lease(0)
	w.Credit(1)
	b.offload()
	w.Take(b.Ask(b.ProduceRequest(b.id, shardtest.BatchSpec{Records: 3, Value: valueBytes, Producer: -1})))
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1))
	w.Wait(time.Minute)
	b.hold()
	shardtest.WantRecords(t, "without the bucket", slices.Concat(w.Credit(1), w.Wait(2*time.Second)),
		shardtest.Records(1, 1, 2))
	b.heal()
	w.Wait(90 * time.Second)
	shardtest.WantRecords(t, "with the bucket", slices.Concat(w.Credit(1), w.Wait(time.Second)),
		shardtest.Records(2, 0, 1))
}
