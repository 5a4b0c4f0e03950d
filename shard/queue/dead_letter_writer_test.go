package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func (d *fakeSource) Pending(list []window.DeadLetteringRecord, number uint64,
	most int) []window.DeadLetteringRecord {
	return d.w.AppendDeadLettering(list, number, most)
}

// Records go to the dead-letter partition that matches their partition number, in the order in
// which they failed, on any shard.
func TestDeadLettersAreWritten(t *testing.T) {
	for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecZstd} {
		n := shardtest.New(t, 2)
		dead := n.Create("dead", 2)
		topic := n.Create("t", 4, "dead.letter.topic", "dead")
		orders := [][]int64{{3, 1, 2, 0}, ascending(0, 60), {59, 30, 29, 5}, {7}}
		sources := make([]*fakeSource, 4)
		for i, p := range topic.Partitions {
			fill(n, p.ID, 6, 10, codec)
			sources[i] = deadLetteringWindow(n, p.ID, window.New(0, uint64(i)))
			sources[i].die(orders[i]...)
		}
		n.RunUntilIdle()
		for i, d := range sources {
			if len(d.ops) != len(orders[i]) {
				t.Errorf("partition %d: %d of %d records ended", i, len(d.ops), len(orders[i]))
			}
			if d.apply(); d.w.DeadLettering() != 0 || d.w.Dead() != 0 {
				t.Errorf("partition %d: %d dying, %d dead", i, d.w.DeadLettering(), d.w.Dead())
			}
			if got := deadLetters(n, dead.Partitions[i%2].ID,
				topic.Partitions[i].ID); !slices.Equal(got,
				orders[i]) {
				t.Errorf("partition %d: letters of %v, died %v", i, got, orders[i])
			}
		}
		for i, m := range n.Machines {
			if m.Memory.Responses != 0 || m.Memory.Pending != 0 ||
				m.Parts(0).Queues.DeadLetterWriters().Active() != 0 ||
				m.PendingRPCs() != 0 {
				t.Errorf("shard %d: %d bytes read, %d written, %d active, %d letters out", i,
					m.Memory.Responses, m.Memory.Pending,
					m.Parts(0).Queues.DeadLetterWriters().Active(),
					m.PendingRPCs())
			}
		}
	}
}

// The power fails after a record is dead-lettered but before it is settled. The record is not
// dead-lettered a second time, however many more records have failed since. If the power loss
// dropped its copy in the dead-letter topic, that copy is written again.
func TestDeadLetterIsWrittenOnceDespiteCrashes(t *testing.T) {
	for _, held := range []bool{false, true} { // held: the dead-lettered records are not on disk yet
		n := shardtest.New(t, 2)
		dead := n.Create("dead", 1, "durability", "none")
		topic := n.Create("t", 2, "dead.letter.topic", "dead")
		var before []*fakeSource
		for i, p := range topic.Partitions {
			fill(n, p.ID, 3, 10, proto.CodecNone)
			before = append(before, deadLetteringWindow(n, p.ID, window.New(0, uint64(i))))
		}
		n.Held = held
		for _, d := range before {
			d.die(4, 2, 9)
		}
		if held {
			for i := range 20 {
				if i == 15 { // others need no disk there, and the cut takes this too
					other := n.ProduceRequest(dead.Partitions[0].ID,
						shardtest.BatchSpec{Records: 1, Producer: -1})
					n.Send(&other)
				}
				n.Turn()
			}
		} else {
			n.RunUntilIdle()
		}
		for _, d := range before {
			if want := map[bool]int{true: 0, false: 3}[held]; d.laidOps != want {
				t.Fatalf("held %v: %d records ended, want %d", held, d.laidOps, want)
			}
		}
		n.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
			InFlight: mem.FateDrop})
		for i, p := range topic.Partitions {
			d := deadLetteringWindow(n, p.ID, before[i].w) // whose ops were lost
			d.die(8, 3)
			n.RunUntilIdle()
			if got := deadLetters(n, dead.Partitions[0].ID, p.ID); !slices.Equal(got,
				[]int64{4, 2, 9, 8, 3}) {
				t.Errorf("held %v: letters of %v", held, got)
			}
			if d.apply(); d.w.DeadLettering() != 0 {
				t.Errorf("held %v: %d are dying still", held, d.w.DeadLettering())
			}
		}
	}
}

// If the log entries that settle dead-lettered records are lost, the writer settles the records
// again, but does not store them in the dead-letter topic a second time.
func TestLostSettleDoesNotDuplicateADeadLetter(t *testing.T) {
	n := shardtest.New(t, 1)
	dead, topic := n.Create("dead", 1), n.Create("t", 1, "durability", "batch")
	n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	fill(n, topic.Partitions[0].ID, 1, 10, proto.CodecNone)
	d := deadLetteringWindow(n, topic.Partitions[0].ID, window.New(0, 1))
	d.die(1, 2, 3)
	n.RunUntilIdle()
	d = deadLetteringWindow(n, topic.Partitions[0].ID, d.w) // a new writer, without the lost ops
	d.b.Schedule()
	n.RunUntilIdle()
	d.apply()
	if got := deadLetters(n, dead.Partitions[0].ID, topic.Partitions[0].ID); !slices.Equal(got,
		[]int64{1, 2, 3}) || d.w.DeadLettering() != 0 {
		t.Errorf("letters of %v, %d dying", got, d.w.DeadLettering())
	}
	if n.Machines[0].Snapshot().Duplicates != 1 {
		t.Errorf("%d repetitions were known for what they are", n.Machines[0].Snapshot().Duplicates)
	}
}

// While the dead-letter topic rejects them, records are retried with backoff, and arrive once.
func TestDeadLetterIsRetried(t *testing.T) {
	for what, c := range map[string]struct {
		fault       mem.Fault
		deadLetters []int64
		failed      bool
	}{
		"full": {mem.Fault{Kind: core.DiskAllocate, Path: "topics/*", Count: 4,
			Err: core.ErrDiskFull}, []int64{2, 0, 1}, true},
		"failed sync": {mem.Fault{Kind: core.DiskSync, Path: "topics/*", Count: 2},
			[]int64{2, 0, 1}, true},
		// which the store retries
		"failed read": {mem.Fault{Kind: core.DiskRead, Path: "topics/*", Count: 2},
			[]int64{2, 0, 1}, false},
		"unreadable": {mem.Fault{Kind: core.DiskRead, Path: "topics/*", Count: 12},
			[]int64{2, 0, 1}, true},
	} {
		t.Run(what, func(t *testing.T) {
			if what == "failed sync" {
				shardtest.SingleBrokerOnly(t, "after a failed write, a cluster elects a new leader instead")
			}
			n := shardtest.New(t, 2)
			dead, topic := n.Create("dead", 1), n.Create("t", 1, "dead.letter.topic", "dead")
			id := topic.Partitions[0].ID
			for range 3 { // records this large are written directly to their segment
				a := n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: 300 << 10,
					Producer: -1}))
				if a.Err != nil {
					t.Fatal(a.Err)
				}
			}
			n.Stop()
			n.Crash(1, mem.CrashOptions{}) // nothing is in memory
			d := deadLetteringWindow(n, id, window.New(0, 1))
			fs := n.Disks[0].Dir.FS
			fs.Inject(&c.fault)
			d.die(2, 0, 1)
			n.RunUntilIdle()
			wait(n, d, 3)
			if c.fault.Hits() == 0 {
				t.Error("the disk was not needed")
			}
			fs.ClearFaults()
			var got []int64
			for _, r := range n.ReadAll(dead.Partitions[0].ID) {
				p, err := deadletter.ParseProvenance(r.Headers)
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, p.Offset)
			}
			if !slices.Equal(got, c.deadLetters) {
				t.Errorf("letters of %v", got)
			}
			if failed := n.Owner(id).Snapshot().DeadLetterFailures; (failed > 0) != c.failed {
				t.Errorf("%d failures were counted", failed)
			}
			d.apply()
			if l, ok := d.w.Find(0, nil); ok {
				t.Errorf("left is %+v", l)
			}
		})
	}
}

// An unavailable partition of the dead-letter topic blocks nothing else, and is retried with
// backoff.
func TestDeadLetterBacksOff(t *testing.T) {
	n := shardtest.New(t, 2)
	dead, topic := n.Create("dead", 1), n.Create("t", 1, "dead.letter.topic", "dead")
	id := topic.Partitions[0].ID
	fill(n, id, 3, 10, proto.CodecNone)
	grave := n.Owner(dead.Partitions[0].ID).Parts(dead.Partitions[0].ID)
	grave.Unavailable = core.ErrDiskFull
	d := deadLetteringWindow(n, id, window.New(0, 1))
	d.die(7)
	m := n.Owner(id)
	for range 120 {
		n.RunUntilIdle()
		n.Clock.Advance(time.Second)
	}
	if failed := m.Snapshot().DeadLetterFailures; failed < 15 || failed > 19 {
		// 0.1 s, 0.2 s, ... 6.4 s, 10 s, 10 s
		t.Errorf("%d tries in two minutes", failed)
	}
	if d.laidOps != 0 || m.Parts(0).Queues.DeadLetterWriters().Active() != 0 {
		t.Errorf("%d records ended, %d writers are active", d.laidOps,
			m.Parts(0).Queues.DeadLetterWriters().Active())
	}
	grave.Unavailable = nil
	d.b.RetryNow() // as a change of the configuration does
	n.RunUntilIdle()
	if d.laidOps != 1 {
		t.Error("no dead letter was written")
	}
}

// A corrupt record stays in its partition with the reason. Its neighbors are dead-lettered.
func TestRecordThatCannotBeDeadLetteredStaysInItsPartition(t *testing.T) {
	n := shardtest.New(t, 2)
	dead := n.Create("dead", 1)
	topic := n.Create("t", 1, "dead.letter.topic", "dead")
	id := topic.Partitions[0].ID
	fill(n, id, 3, 1, proto.CodecNone)
	hurt := n.Batch(shardtest.BatchSpec{Records: 1, Value: 20, Producer: -1})
	hurt[len(hurt)-2] ^= 1 // as a faulty producer or memory does
	if a := n.One(n.ProduceBatch(id, hurt)); a.Err != nil {
		t.Fatal(a.Err)
	}
	d := deadLetteringWindow(n, id, window.New(0, 1))
	d.die(0, 3, 1, 2)
	wait(n, d, 4)
	d.apply()
	if got := deadLetters(n, dead.Partitions[0].ID, id); !slices.Equal(got, []int64{0, 1, 2}) {
		t.Errorf("letters of %v", got)
	}
	if l, ok := d.w.Find(0, nil); !ok || l.Offset != 3 || l.State != window.Dead ||
		l.Reason != window.Corrupt || l.Text != "why 3" {
		t.Errorf("the corrupt record is %+v", l)
	}
	if d.w.Dead() != 1 || d.w.DeadLettering() != 0 {
		t.Errorf("%d dead, %d dying", d.w.Dead(), d.w.DeadLettering())
	}
}

// Records that are no longer in the log are settled.
func TestDeletedRecordsAreSettledWithoutADeadLetter(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) {})
	dead, topic := n.Create("dead", 1), n.Create("t", 1)
	n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	id := topic.Partitions[0].ID
	fill(n, id, 3, 10, proto.CodecNone)
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 15}); a.Err != nil {
		t.Fatal(a.Err)
	}
	d := deadLetteringWindow(n, id, window.New(0, 1))
	d.die(20, 5, 21, 14, 15)
	wait(n, d, 5)
	d.apply()
	if got := deadLetters(n, dead.Partitions[0].ID, id); !slices.Equal(got, []int64{20, 21, 15}) ||
		d.w.Dead() != 0 {
		t.Errorf("letters of %v, %d dead", got, d.w.Dead())
	}
}

// If the dead-letter topic was unset in the meantime, records stay in place with their original
// reason.
func TestDeadLetterWithoutTopic(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("t", 1)
	fill(n, topic.Partitions[0].ID, 1, 10, proto.CodecNone)
	d := deadLetteringWindow(n, topic.Partitions[0].ID, window.New(0, 1))
	d.die(3, 4)
	n.RunUntilIdle()
	d.apply()
	l, ok := d.w.Find(3, nil)
	if !ok || l.State != window.Dead || l.Reason != window.Rejected || l.Text != "why 3" ||
		d.w.Dead() != 2 || d.w.DeadLettering() != 0 {
		t.Errorf("%+v, %d dead", l, d.w.Dead())
	}
}

// The writer sends no later record until its decision to skip a corrupt one is durable.
func TestDeadLettersWaitUntilASkipIsDurable(t *testing.T) {
	n := shardtest.New(t, 2)
	dead := n.Create("dead", 1).Partitions[0].ID
	id := n.Create("t", 1, "dead.letter.topic", "dead").Partitions[0].ID
	fill(n, id, 2, 1, proto.CodecNone)
	corrupt := n.Batch(shardtest.BatchSpec{Records: 1, Value: 20, Producer: -1})
	corrupt[len(corrupt)-2] ^= 1
	if a := n.One(n.ProduceBatch(id, corrupt)); a.Err != nil {
		t.Fatal(a.Err)
	}
	d := deadLetteringWindow(n, id, window.New(0, 1))
	d.die(0, 2, 1)
	n.RunUntilIdle()
	if len(d.ops) < 2 || d.ops[1].Kind != window.MarkDead {
		t.Fatalf("the outcomes are %+v, want the second record to be skipped", d.ops)
	}
	if got := deadLetters(n, dead, id); !slices.Equal(got, []int64{0}) {
		t.Errorf("before the skip is durable: dead-lettered %v, want [0]", got)
	}
	d.apply()
	n.RunUntilIdle()
	if got := deadLetters(n, dead, id); !slices.Equal(got, []int64{0, 1}) {
		t.Errorf("after the skip is durable: dead-lettered %v, want [0 1]", got)
	}
}

// A record is skipped because there is no dead-letter topic. Then one is set, and a power loss undoes
// the skip. The record must now be dead-lettered, and must not be mistaken for a duplicate because of
// a record that failed after it.
func TestSkippedRecordIsDeadLetteredAfterAPowerLoss(t *testing.T) {
	n := shardtest.New(t, 2)
	dead, id := n.Create("dead", 1).Partitions[0].ID, n.Create("t", 1).Partitions[0].ID
	fill(n, id, 2, 1, proto.CodecNone)
	before := deadLetteringWindow(n, id, window.New(0, 1))
	before.die(0)
	n.RunUntilIdle()
	if len(before.ops) != 1 || before.ops[0].Kind != window.MarkDead {
		t.Fatalf("the outcomes are %+v, want the record to be skipped", before.ops)
	}
	if a := n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	before.die(1)
	n.RunUntilIdle()
	shardtest.PowerLoss(n)
	d := deadLetteringWindow(n, id, before.w) // without the lost ops
	d.b.Schedule()
	wait(n, d, 2)
	if got := deadLetters(n, dead, id); !slices.Equal(got, []int64{0, 1}) {
		t.Errorf("dead-lettered %v, want [0 1]", got)
	}
}

// Thousands of failed records are dead-lettered in batches of hundreds, without blocking the
// shard's other work.
func TestDeadLettersAreBatched(t *testing.T) {
	n := shardtest.New(t, 2)
	dead, topic := n.Create("dead", 1), n.Create("t", 2, "dead.letter.topic", "dead")
	const records = 5000
	var sources []*fakeSource
	for i, p := range topic.Partitions {
		fill(n, p.ID, records/100, 100, proto.CodecLZ4)
		d := deadLetteringWindow(n, p.ID, window.New(0, uint64(i)))
		d.die(ascending(0, records)...)
		sources = append(sources, d)
	}
	turns := 0
	for ; sources[0].laidOps < records || sources[1].laidOps < records; turns++ {
		n.Turn()
		for _, m := range n.Machines {
			if m.Parts(0).Queues.DeadLetterWriters().Active() > queue.DeadLetterWritersMax {
				t.Fatalf("%d writers at once", m.Parts(0).Queues.DeadLetterWriters().Active())
			}
		}
		if turns > 10_000 {
			t.Fatal("they are never over")
		}
	}
	home := dead.Partitions[0].ID
	frames := n.Owner(home).Parts(home).Replica.LastIndex()
	if most := core.Index(2*(records/queue.DeadLetterRecordsMax+1) + 1); frames > most {
		t.Errorf("%d frames for %d dead letters, want at most %d", frames, 2*records, most)
	}
	for _, p := range topic.Partitions {
		if got := deadLetters(n, dead.Partitions[0].ID, p.ID); !slices.Equal(got,
			ascending(0, records)) {
			t.Errorf("%d letters", len(got))
		}
	}
}

// Many windows share a bounded number of dead-letter writers.
func TestConcurrentDeadLetterWritersAreBounded(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("dead", 1)
	topic := n.Create("t", 1, "dead.letter.topic", "dead")
	id := topic.Partitions[0].ID
	fill(n, id, 1, 10, proto.CodecNone)
	n.Held = true
	var sources []*fakeSource
	for i := range 5 * queue.DeadLetterWritersMax {
		d := deadLetteringWindow(n, id, window.New(0, uint64(i)))
		d.die(int64(i % 10))
		sources = append(sources, d)
	}
	for range 50 {
		n.Turn()
	}
	m := n.Machines[0]
	if m.Parts(0).Queues.DeadLetterWriters().Active() != queue.DeadLetterWritersMax ||
		m.Parts(0).Queues.DeadLetterWriters().Queue.Len() != 4*queue.DeadLetterWritersMax ||
		m.Busy() {
		t.Errorf("%d active, %d queued, busy %v", m.Parts(0).Queues.DeadLetterWriters().Active(),
			m.Parts(0).Queues.DeadLetterWriters().Queue.Len(), m.Busy())
	}
	sources[0].b.End() // its batch is in flight
	sources[len(sources)-1].b.End()
	n.Held = false
	n.RunUntilIdle()
	for i, d := range sources {
		if want := map[bool]int{true: 0, false: 1}[i == 0 ||
			i == len(sources)-1]; d.laidOps != want {
			t.Errorf("window %d: %d ended", i, d.laidOps)
		}
	}
	if m.Parts(0).Queues.DeadLetterWriters().Active() != 0 || m.Memory.Responses != 0 {
		t.Errorf("%d active, %d bytes", m.Parts(0).Queues.DeadLetterWriters().Active(),
			m.Memory.Responses)
	}
}

// If the dead-letter topic is changed and the old one deleted while records are in flight, they go
// to the new one.
func TestDeadLettersFollowAChangedTopic(t *testing.T) {
	n := shardtest.New(t, 2)
	dead, other := n.Create("dead", 1).Partitions[0].ID, n.Create("other", 1).Partitions[0].ID
	id := n.Create("t", 1, "dead.letter.topic", "dead").Partitions[0].ID
	fill(n, id, 1, 10, proto.CodecNone)
	d := deadLetteringWindow(n, id, window.New(0, 1))
	n.Held = true
	d.die(1, 2)
	for range 20 {
		n.Turn()
	}
	if n.Owner(dead).Memory.Pending == 0 {
		t.Fatal("the letters are not where they should be")
	}
	n.Drop(dead)
	n.Held = false
	n.RunUntilIdle()
	if d.laidOps != 0 || d.b.State() != queue.DeadLetterWaiting {
		t.Fatalf("%d records ended, state %d", d.laidOps, d.b.State())
	}
	if a := n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "other"}}}); a.Err != nil {
		t.Fatal(a.Err)
	}
	d.b.RetryNow()
	n.RunUntilIdle()
	if got := deadLetters(n, other, id); !slices.Equal(got, []int64{1, 2}) || d.laidOps != 2 {
		t.Errorf("letters of %v, %d ended", got, d.laidOps)
	}
}

// Deleting the source topic frees all resources of its dead-letter writer, in any state.
func TestDeletingATopicFreesItsDeadLetterWriter(t *testing.T) {
	for turns := range 12 {
		n := shardtest.New(t, 2)
		n.Create("dead", 1)
		id := n.Create("t", 1, "dead.letter.topic", "dead").Partitions[0].ID
		fill(n, id, 1, 10, proto.CodecZstd)
		n.Stop()
		n.Crash(1, mem.CrashOptions{}) // it is read from the disk
		d := deadLetteringWindow(n, id, window.New(0, 1))
		d.die(1, 2)
		for range turns {
			n.Turn()
		}
		ended := d.laidOps
		n.Drop(id)
		n.RunUntilIdle()
		m := d.b.Partition().Machine()
		if d.laidOps != ended || m.DeadLetterWriters().Active() != 0 || m.Memory.Responses != 0 ||
			m.PendingRPCs() != 0 {
			t.Errorf("after %d turns: %d records ended, %d active, %d bytes, %d letters", turns,
				d.laidOps, m.DeadLetterWriters().Active(), m.Memory.Responses,
				m.PendingRPCs())
		}
	}
}

// Records being dead-lettered that are no longer in the log are settled in bulk, because retention
// may delete a whole window.
func TestTrimmedRecordsAreSettledInBulk(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("dead", 1)
	id := n.Create("t", 1).Partitions[0].ID
	n.Admin(&proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	shardtest.ProduceN(n, id, 10, 100, 10)
	if a := n.One(mail.Request{Kind: mail.RequestTrim, Partition: id, LeaderEpoch: -1,
		Offset: 1000}); a.Err != nil {
		t.Fatal(a.Err)
	}
	d := deadLetteringWindow(n, id, window.New(0, 1))
	asked := 0
	*d.b.Source() = &askedSource{d, &asked}
	d.w.Apply(&window.Op{Kind: window.MarkDeadLettering, Base: 0, Next: 1000, Reason: window.Nacked}, 0)
	d.b.Schedule()
	n.RunUntilIdle()
	if d.laidOps != 1000 && len(d.ops) != 1 || asked > 1000/queue.DeadLetterRecordsMax+2 {
		t.Errorf("%d outcomes, asked %d times", d.laidOps, asked)
	}
	d.apply()
	if d.w.Low() != 1000 {
		t.Errorf("low %d", d.w.Low())
	}
}

func (a *askedSource) Pending(list []window.DeadLetteringRecord, number uint64,
	most int) []window.DeadLetteringRecord {
	*a.asked++
	return a.fakeSource.Pending(list, number, most)
}
