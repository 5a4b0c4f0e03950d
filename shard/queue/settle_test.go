package queue_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// The outcomes: retry now, after a delay or after the backoff, reject, and release.
func TestOutcomes(t *testing.T) {
	n, id := shardtest.NewQueue(t, 10, "queue.backoff.ms", "1000,2000")
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "first", w.Credit(5), shardtest.Records(1, 0, 5))
	now := shardtest.Outcome(proto.SettlementNack, 1, 0, 1)
	now.DelayMs = 1
	later := shardtest.Outcome(proto.SettlementNack, 1, 1, 2)
	later.DelayMs = 500
	reject := shardtest.Outcome(proto.SettlementReject, 1, 4, 5)
	reject.Reason = "no good"
	w.MustSettle(now, later, shardtest.Outcome(proto.SettlementNack, 1, 2, 3),
		shardtest.Outcome(proto.SettlementRelease, 1, 3, 4), reject)
	w.WantState(0, 5, 6, 0, 3, 1)
	d := w.Describe()
	if len(d.Blockers) != 5 || d.Blockers[4].State != proto.QueueRecordStateDead ||
		d.Blockers[4].Reason != "no good" ||
		d.Blockers[1].State != proto.QueueRecordStateDelayed ||
		d.Blockers[1].UntilMs != n.Clock.Wall/1e6+501 {
		// none comes early
		t.Fatalf("blockers %+v", d.Blockers)
	}
	shardtest.WantRecords(t, "released", w.Credit(1),
		[]shardtest.Delivered{{Offset: 3, Attempt: 1}})
	w.Credit(100)
	w.Ack(1, 3, 4)
	shardtest.WantRecords(t, "1 ms", w.Wait(10*time.Millisecond),
		[]shardtest.Delivered{{Offset: 0, Attempt: 2}})
	shardtest.WantRecords(t, "500 ms", w.Wait(480*time.Millisecond),
		[]shardtest.Delivered{{Offset: 1, Attempt: 2}})
	shardtest.WantRecords(t, "the back-off", w.Wait(500*time.Millisecond),
		[]shardtest.Delivered{{Offset: 2, Attempt: 2}})
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 2, 2, 3))
	w.Ack(2, 0, 2)
	shardtest.WantRecords(t, "the longer one", w.Wait(1900*time.Millisecond), nil)
	shardtest.WantRecords(t, "the longer one", w.Wait(200*time.Millisecond),
		[]shardtest.Delivered{{Offset: 2, Attempt: 3}})
	// A record that is nacked on its last attempt stays dead until it is discarded.
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 3, 2, 3))
	w.Ack(1, 5, 10)
	w.WantState(2, 10, 0, 0, 0, 2)
	shardtest.PowerLoss(n)
	w.WantState(2, 10, 0, 0, 0, 2)
	if d := w.Describe(); d.Blockers[0].Reason != "nacked" || d.Blockers[1].Reason != "no good" ||
		d.Blockers[0].Attempt != 3 {
		t.Fatalf("blockers %+v", d.Blockers)
	}
	results, err := w.TrySettle(shardtest.Outcome(proto.SettlementDiscard, 0, 0, 10))
	if err != nil || results[0].Settled != 2 || results[0].Error.Code != proto.CodeNone {
		t.Fatalf("%+v, %v", results, err)
	}
	w.WantState(10, 10, 0, 0, 0, 0)
}

// A record whose delay has ended is reported as available everywhere.
func TestJobIsReportedAsAvailableAfterItsDelay(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "first", w.Credit(5), shardtest.Records(1, 0, 5))
	later := shardtest.Outcome(proto.SettlementNack, 1, 0, 1)
	later.DelayMs = 100
	w.MustSettle(later)
	if d := w.Describe(); d.Delayed != 1 || d.Blockers[0].State != proto.QueueRecordStateDelayed {
		t.Errorf("before: %+v", d)
	}
	w.Wait(200 * time.Millisecond)
	if d := w.Describe(); d.Delayed != 0 || d.Available != 1 ||
		d.Blockers[0].State != proto.QueueRecordStateAvailable || d.Blockers[0].UntilMs != -1 {
		t.Errorf("after it: %+v", d)
	}
}

// A delay is unaffected by clock changes, and survives a power loss.
func TestDelaysSurviveCrashesAndClockChanges(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(5)
	nack, soon := shardtest.Outcome(proto.SettlementNack, 1, 0, 3),
		shardtest.Outcome(proto.SettlementNack, 1, 3, 4)
	nack.DelayMs, soon.DelayMs = 20_000, 100
	w.MustSettle(nack, soon)
	n.Clock.Wall += int64(365 * 24 * time.Hour)
	w.Credit(10)
	shardtest.WantRecords(t, "the clock was set ahead", w.Wait(time.Second),
		shardtest.Records(2, 3, 4))
	w.MustSettle(shardtest.Outcome(proto.SettlementRelease, 2, 3, 4))
	w.NewDeliveries()
	n.Clock.Wall -= int64(365 * 24 * time.Hour)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	w.Credit(3)
	w.NewDeliveries()
	shardtest.WantRecords(t, "after the power cut", w.Wait(17*time.Second), nil)
	shardtest.WantRecords(t, "in time", w.Wait(4*time.Second), shardtest.Records(2, 0, 1))
	w.Credit(5)
	w.Ack(2, 0, 1)
	// A restart with a different clock does not affect a delay either. After a power loss, the
	// delay may grow by the time that had passed since the broker last saved its clock to disk.
	nack = shardtest.Outcome(proto.SettlementNack, 2, 1, 3)
	nack.DelayMs = 60_000
	w.MustSettle(nack)
	n.Clock.Wall -= int64(core.QueueBackoffMax)
	shardtest.PowerLoss(n)
	w.Lease(-1)
	w.Wait(10 * time.Millisecond)
	shardtest.WantRecords(t, "the one that waits for nothing", w.Credit(1),
		shardtest.Records(3, 4, 5))
	w.Ack(3, 4, 5)
	shardtest.WantRecords(t, "after the clock went back", w.Credit(2), nil)
	shardtest.WantRecords(t, "in time after the clock went back", w.Wait(6*time.Minute),
		shardtest.Records(3, 1, 3))
}

// A clock that is ahead at startup looks like downtime, which counts toward delays. If a crash made the
// broker forget that downtime, the delays that it has stored since then would last that much longer.
func TestDelaysSurviveACrashSoonAfterAStartupWithAWrongClock(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster measures delays with the time that its nodes agree on")
	for _, ahead := range []time.Duration{30 * time.Minute, 48 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			n, id := shardtest.NewQueue(t, 0)
			n.Clock.Wall += int64(ahead)
			n.HoldWorkers = true // no background job saves the clock before the crash
			shardtest.PowerLoss(n)
			shardtest.ProduceN(n, id, 1, 1, 10)
			w := n.Worker(id, 1)
			w.Lease(0)
			shardtest.WantRecords(t, "with the wrong clock", w.Credit(1), shardtest.Records(1, 0, 1))
			nack := shardtest.Outcome(proto.SettlementNack, 1, 0, 1)
			nack.DelayMs = 20_000
			w.MustSettle(nack)

			n.Clock.Wall -= int64(ahead)
			n.HoldWorkers = false
			shardtest.PowerLoss(n)
			w.Lease(-1)
			shardtest.WantRecords(t, "after the restart", w.Credit(1), nil)
			shardtest.WantRecords(t, "before the delay is over", w.Wait(17*time.Second), nil)
			shardtest.WantRecords(t, "in time", w.Wait(4*time.Second), shardtest.Records(2, 0, 1))
		})
	}
}

// A node's own clock may have been wrong at a startup. Its delays must still match those of other leaders.
func TestDelaysFollowTheClustersTime(t *testing.T) {
	if !shardtest.Clustered() {
		t.Skip("a single broker has only its own clock")
	}
	const month = 30 * int64(core.Day)
	n, id := shardtest.NewQueue(t, 1)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1)
	nack := shardtest.Outcome(proto.SettlementNack, 1, 0, 1)
	nack.DelayMs = 20_000
	w.MustSettle(nack)
	n.AgreedTime = n.Clock.Wall - n.Clock.Monotonic()
	n.Clock.Wall += month
	shardtest.PowerLoss(n)
	n.Clock.Wall -= month
	w.Lease(-1)
	shardtest.WantRecords(t, "after the restart", w.Credit(1), nil)
	shardtest.WantRecords(t, "before the delay is over", w.Wait(17*time.Second), nil)
	shardtest.WantRecords(t, "in time", w.Wait(4*time.Second), shardtest.Records(2, 0, 1))
}

// A failed record is dead-lettered once, even with a power loss in between, and a seek does not
// affect records in flight.
func TestFailedRecordsAreDeadLetteredOnce(t *testing.T) {
	n := shardtest.New(t, 1)
	dead := n.Create("dead", 1).Partitions[0].ID
	id := n.Create("jobs", 1, "dead.letter.topic", "dead", "queue.max.deliveries",
		"1").Partitions[0].ID
	shardtest.ProduceN(n, id, 2, 5, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	shardtest.WantRecords(t, "first", w.Credit(4), shardtest.Records(1, 0, 4))
	reject := shardtest.Outcome(proto.SettlementReject, 1, 1, 2)
	reject.Reason = "no good"
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 0, 1), reject)
	for range 5 {
		n.Clock.Advance(100 * time.Millisecond)
		w.RunUntilIdle()
	}
	w.WantState(2, 4, 6, 2, 0, 0)
	if got := n.ReadAll(dead); len(got) != 2 || string(got[0].Key) != "key-0" {
		t.Fatalf("%d dead letters", len(got))
	}
	// The power loss uses up the only attempt of offsets 2 and 3, so they fail without another
	// delivery.
	shardtest.PowerLoss(n)
	w.Lease(-1)
	w.Wait(queue.FinalAttemptGrace)
	shardtest.WantRecords(t, "after the power cut", w.Credit(2), shardtest.Records(1, 4, 6))
	for range 5 {
		n.Clock.Advance(100 * time.Millisecond)
		w.RunUntilIdle()
	}
	w.WantState(4, 6, 4, 2, 0, 0)
	if got := n.ReadAll(dead); len(got) != 4 {
		t.Fatalf("%d dead letters", len(got))
	}
	// The power fails after the records are stored in the dead-letter topic, but before they are
	// settled in the queue.
	n.Held = true
	w.Disconnect()
	for range 3 {
		n.Turn()
	}
	n.Held = false
	for range 4 {
		n.Turn()
	}
	shardtest.PowerLoss(n)
	w.Lease(-1)
	w.Wait(queue.FinalAttemptGrace)
	shardtest.WantRecords(t, "after the next one", w.Credit(1), shardtest.Records(1, 6, 7))
	for range 5 {
		n.Clock.Advance(100 * time.Millisecond)
		w.RunUntilIdle()
	}
	if got := n.ReadAll(dead); len(got) != 6 {
		t.Fatalf("%d dead letters", len(got))
	}
	w.WantState(6, 7, 3, 1, 0, 0)
}

// All leases expire at once. Each record is dead-lettered once, and the window stays within its
// limit.
func TestAllLeasesExpireAtOnce(t *testing.T) {
	const count = 6_000
	n := shardtest.New(t, 2)
	dead := n.Create("dead", 2)
	id := n.Create("jobs", 1, "dead.letter.topic", "dead", "queue.max.deliveries", "1",
		"queue.ack.timeout.ms", "1000", "queue.window.max", "500").Partitions[0].ID
	shardtest.ProduceN(n, id, count/500, 500, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(count)
	p := n.Owner(id).Parts(id)
	for round := 0; ; round++ {
		if s, _ := p.Offsets.Table.Get("g"); s.Offset == count {
			break
		}
		if round > 2_000 {
			t.Fatalf("the group stands at %+v", w.Describe())
		}
		n.Clock.Advance(200 * time.Millisecond)
		w.RunUntilIdle()
		if records := p.Offsets.Table.Window("g").Records(); records > 500 {
			t.Fatalf("%d records in the window", records)
		}
	}
	seen := map[string]int{}
	deadLetters := 0
	for _, to := range dead.Partitions {
		for _, r := range n.ReadAll(to.ID) {
			deadLetters++
			for _, h := range r.Headers {
				if string(h.Key) == "mq-offset" {
					seen[string(h.Value)]++
				}
			}
		}
	}
	if deadLetters != count || len(seen) != count {
		t.Errorf("%d dead letters of %d records, %d were expected", deadLetters, len(seen), count)
	}
	if got := n.Owner(id).Snapshot().Queue; got.DeadLettering != count || got.TimedOut != count ||
		got.Delivered != count {
		t.Errorf("counted %+v", got)
	}
}

// Many messages that are delayed by a day need little state. After a restart,
// none is delivered early, and no acked one is redelivered.
func TestManyJobsDelayedByADay(t *testing.T) {
	const count = 2_000
	n := shardtest.New(t, 1)
	id := n.Create("jobs", 1, "queue.window.max", fmt.Sprint(count), "retention.ms",
		"unlimited").Partitions[0].ID
	shardtest.ProduceN(n, id, 4, 500, 10)
	w := n.Worker(id, 1)
	w.Lease(0)
	if got := len(w.Credit(2 * count)); got != count {
		t.Fatalf("%d records were leased", got)
	}
	nack := shardtest.Outcome(proto.SettlementNack, 1, 10, count)
	nack.DelayMs = uint32((24 * time.Hour).Milliseconds())
	w.MustSettle(nack)
	w.Ack(1, 5, 10)
	w.WantState(0, count, 0, 5, count-10, 0)
	w.Ack(1, 1, 5)
	for _, when := range []string{"an hour", "a second hour"} {
		shardtest.PowerLoss(n)
		p := n.Machines[0].Parts(id)
		if state := p.Offsets.Table.AppendQueues(nil); len(state) > 200 {
			t.Errorf("the state of a run of delays takes %d bytes", len(state))
		}
		w.Lease(-1)
		want := []shardtest.Delivered{{Offset: 0, Attempt: 2}}
		if when != "an hour" {
			want = []shardtest.Delivered{{Offset: 0, Attempt: 3}}
		}
		shardtest.WantRecords(t, when, w.Credit(5), want)
		shardtest.WantRecords(t, when, w.Wait(time.Second), nil)
		n.Clock.Advance(time.Hour)
	}
	w.RunUntilIdle()
	w.NewDeliveries()
	w.Credit(2 * count)
	got := w.Wait(21*time.Hour + 50*time.Minute)
	for _, d := range got {
		if d.Offset != 0 {
			t.Fatalf("%v came early", d)
		}
	}
	w.NewDeliveries()
	got = w.Wait(20 * time.Minute)
	due := map[int64]bool{} // a lease lasts half a minute, so they are redelivered in that time
	for _, d := range got {
		if d.Offset >= 10 && d.Offset < count {
			due[d.Offset] = true
		} else if d.Offset > 0 && d.Offset < 10 {
			t.Errorf("record %d was acknowledged, and comes again", d.Offset)
		}
	}
	if len(due) != count-10 {
		t.Errorf("%d of %d came in time", len(due), count-10)
	}
}
