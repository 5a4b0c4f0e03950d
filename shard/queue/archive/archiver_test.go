package archive_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// wantDead checks that exactly the given jobs from failJobs are counted and listed.
func wantDead(w *shardtest.Worker, offsets ...int64) {
	w.N.T.Helper()
	var want []proto.QueuePlace
	for _, o := range offsets {
		want = append(want, proto.QueuePlace{BaseOffset: o, NextOffset: o + 1, Attempt: 1, Reason: fmt.Sprint("error ", o)})
	}
	if d := w.Describe(); !slices.Equal(d.DeadPlaces, want) || d.Dead != uint64(len(want)) ||
		len(want) > 0 && (d.LowOffset != offsets[0] || d.Blockers[0].Offset != offsets[0]) {
		w.N.T.Fatalf("got %+v, want the dead jobs %v", d, offsets)
	}
}

// passSlowly is like pass, in steps that don't time out a request to the archive.
func passSlowly(n *shardtest.Node, d time.Duration) {
	for range d / (2 * time.Second) {
		n.Clock.Advance(2 * time.Second)
		n.RunUntilIdle()
	}
}

func archiveOf(n *shardtest.Node) *core.Topic {
	return n.View.TopicByName(core.ArchiveTopic(n.View.TopicByName("jobs").ID))
}

func TestADeadJobOutlivesRetentionAndCanBeRequeued(t *testing.T) {
	queuetest.EachQueueKind(t, func(t *testing.T, settings ...string) {
		n, id := shardtest.NewQueue(t, 0, append(settings, "retention.ms", "1m")...)
		queuetest.Produce(n, id, proto.CodecZstd, "cdefg")
		queuetest.Produce(n, id, proto.CodecNone, "hAijk")
		w := queuetest.FailJobs(n, id, 0, 10, 3, 4, 6)
		shardtest.PowerLoss(n)
		passSlowly(n, 5*time.Minute)
		queuetest.WantLogStart(n, id, "past the retention", 10)
		wantDead(w, 3, 4, 6)
		shardtest.PowerLoss(n)
		if d := w.Describe(); d.Dead != 3 || len(d.Blockers) == 0 || d.Blockers[0].Offset != d.LowOffset {
			t.Errorf("right after a restart, got %+v, want 3 dead jobs and the oldest one listed", d)
		}
		w.Wait(time.Second)
		wantDead(w, 3, 4, 6)
		if g := queuetest.QueueMetrics(n, id); g.DeadNow != 3 || g.Ready != 0 || g.Trimmed != 0 {
			t.Errorf("got %+v, want 3 dead jobs and no lost ones", g)
		}

		queuetest.EndDead(w, proto.SettlementDiscard, 4, 6, 1)
		wantDead(w, 3, 6)
		queuetest.EndDead(w, proto.SettlementRequeue, 0, 10, 2)
		shardtest.PowerLoss(n)
		queuetest.EndDead(w, proto.SettlementRequeue, 0, 10, 0)
		w.Lease(-1)
		got := w.Credit(10)
		if len(settings) > 0 { // the second job has kept its priority
			slices.Reverse(got)
		}
		shardtest.WantRecords(t, "the requeued jobs", got, shardtest.Records(1, 10, 12))
		queuetest.WantLogStart(n, archiveOf(n).Partitions[0].ID, "the archive", 3)
	})
}

func TestABatchThatLacksADeadJobReplacesNone(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "the test calls the partition directly")
	n, id := shardtest.NewQueue(t, 10, "retention.ms", "1m")
	w := queuetest.FailJobs(n, id, 0, 10, 3, 4, 6)
	part := n.Owner(id).Parts(id).Queue
	if left := part.Archiver().MoveAllButOne(part.GroupAt(0)); left != 3 {
		t.Fatalf("%d of 3 dead jobs are still in the window", left)
	}
	passSlowly(n, 2*time.Second) // a replacement would be applied by now
	wantDead(w, 3, 4, 6)
}

func TestAYoungerDeadJobKeepsItsOffset(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "10m")
	queuetest.Produce(n, id, proto.CodecNone, "ab")
	passSlowly(n, 8*time.Minute)
	queuetest.Produce(n, id, proto.CodecNone, "cd")
	w := queuetest.FailJobs(n, id, 0, 4, 0, 3)
	passSlowly(n, 5*time.Minute)
	wantDead(w, 0, 3)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, 4, 2)
	w.Lease(-1)
	queuetest.WantOffsets(t, "the requeued jobs", w.Credit(9), 3, 4)
}

func TestGroupsShareAnArchive(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m")
	w, other := n.Worker(id, 1), n.Worker(id, 2)
	other.Group = "other"
	for base := int64(0); base < 6; base += 2 {
		queuetest.Produce(n, id, proto.CodecNone, "ab")
		queuetest.FailJobsOf(w, base, base+2, base)
		queuetest.FailJobsOf(other, base, base+2, base, base+1)
		passSlowly(n, 3*time.Minute)
	}
	if spans := n.Owner(id).Parts(id).Offsets.Table.Window("g").Spans; len(spans) != 1 {
		t.Errorf("got %+v, want one span for all three moves", spans)
	}
	wantDead(w, 0, 2, 4)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, 6, 3)
	shardtest.PowerLoss(n)
	other.Lease(-1)
	queuetest.WantOffsets(t, "the other group", append(other.Credit(9), other.Wait(time.Second)...))
	wantDead(other, 0, 1, 2, 3, 4, 5)
}

func TestDeadJobsDoNotFillTheQueue(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB", "retention.unfinished", "reject-producers")
	var dead []int64
	for range 3 {
		base := int64(len(dead))
		for range queuetest.FillQueue(n, id) {
			dead = append(dead, int64(len(dead)))
		}
		if int64(len(dead)) < base+10 {
			t.Fatalf("with %d dead jobs, the queue accepts only %d more", base, int64(len(dead))-base)
		}
		w := queuetest.FailJobs(n, id, base, int64(len(dead)), dead...)
		w.Wait(2 * time.Second)
		wantDead(w, dead...)
	}
}

func TestADeadJobOutlivesRetentionBySize(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.bytes", "1MiB")
	queuetest.Produce(n, id, proto.CodecNone, "a")
	w := queuetest.FailJobs(n, id, 0, 1, 0)
	for next := int64(1); next < 60; {
		stored := queuetest.FillQueue(n, id)
		if stored == 0 {
			t.Fatalf("the queue is full at offset %d, although only the dead job is unfinished", next)
		}
		queuetest.FailJobs(n, id, next, next+stored).Wait(2 * time.Second)
		next += stored
	}
	if passSlowly(n, 2*time.Minute); n.Owner(id).Parts(id).Replica.LogStartOffset() == 0 {
		t.Error("retention has deleted nothing")
	}
	wantDead(w, 0)
}

func TestArchivedJobsThroughRandomHistories(t *testing.T) {
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		n, id := shardtest.NewQueue(t, 0, "retention.ms", "10s")
		var dead []int64
		var base, end int64
		for range 25 {
			shardtest.ProduceN(n, id, 4, 3, 1+random.IntN(60_000))
			for range 12 {
				if end++; random.IntN(3) > 0 {
					dead = append(dead, end-1)
				}
			}
			w := queuetest.FailJobs(n, id, base, end, dead...)
			base = end
			if random.IntN(2) == 0 {
				n.Clock.Advance(20 * time.Second)
				for range random.IntN(12) {
					n.Turn()
				}
				shardtest.PowerLoss(n)
			}
			passSlowly(n, 40*time.Second)
			wantDead(w, dead...)
			from := random.Int64N(end)
			to, before := from+1+random.Int64N(20), len(dead)
			dead = slices.DeleteFunc(dead, func(o int64) bool { return from <= o && o < to })
			outcome := proto.SettlementDiscard
			if random.IntN(2) == 0 {
				outcome, end = proto.SettlementRequeue, end+int64(before-len(dead))
			}
			queuetest.EndDead(w, outcome, from, to, before-len(dead))
			if wantDead(w, dead...); w.Describe().HighWatermark != end {
				t.Fatalf("seed %d: got %+v, want %d messages", seed, w.Describe(), end)
			}
		}
	}
}

func TestAJobThatIsDiscardedWhileItIsCopiedStaysDiscarded(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m")
	queuetest.Produce(n, id, proto.CodecNone, "abc")
	w := queuetest.FailJobs(n, id, 0, 3, 0)
	passSlowly(n, 2*time.Minute)
	queuetest.Produce(n, id, proto.CodecNone, "abc")
	queuetest.FailJobs(n, id, 3, 6, 3, 4)
	for _, workers := range n.Workers {
		workers.Held = true
	}
	passSlowly(n, 2*time.Minute)
	queuetest.EndDead(w, proto.SettlementDiscard, 3, 4, 1)
	for _, workers := range n.Workers {
		workers.Held = false
	}
	passSlowly(n, 2*time.Minute)
	if end := n.Owner(id).Parts(archiveOf(n).Partitions[0].ID).Replica.LogEndOffset(); end != 4 {
		t.Fatalf("the archive has %d records, want 2 jobs and 2 obsolete copies", end)
	}
	wantDead(w, 0, 4)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, 6, 2)
}

func TestTheArchiveFollowsItsTopicAndGroup(t *testing.T) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m")
	queuetest.Produce(n, id, proto.CodecNone, "abc")
	w := queuetest.FailJobs(n, id, 0, 3, 1)
	passSlowly(n, 2*time.Minute)
	archive := archiveOf(n).Partitions[0].ID
	for _, r := range []mail.Request{n.ProduceBatch(archive, queuetest.JobBatch(n, proto.CodecNone, "a")),
		{Kind: mail.RequestTrim, Partition: archive, LeaderEpoch: -1, Offset: -1}} {
		if err := n.One(r).Err; err == nil || !strings.Contains(err.Text, "is internal") {
			t.Errorf("a client's change to the archive: got %v, want it rejected", err)
		}
	}

	n.Admin(&proto.AlterTopicRequest{Name: "jobs", Partitions: 2})
	added := n.View.TopicByName("jobs").Partitions[1].ID
	queuetest.Produce(n, added, proto.CodecNone, "ab")
	other := queuetest.FailJobs(n, added, 0, 2, 0)
	if _, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 3, KeepFailed: true}); err == nil {
		t.Error("a reset that isn't a purge dropped an archived job")
	}
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: "g", Owner: 2, Offset: 3})
	passSlowly(n, 5*time.Minute)
	wantDead(w)
	queuetest.WantLogStart(n, archive, "the archive after a reset", 1)
	wantDead(other, 0)
	queuetest.WantLogStart(n, added, "the added partition", 2)

	name := archiveOf(n).Name
	n.Admin(&proto.DeleteTopicRequest{Name: "jobs"})
	if n.View.TopicByName(name) != nil || n.Owner(archive).Parts(archive).Partition != nil {
		t.Error("the archive has outlived its topic")
	}
}

func TestArchivedJobsCanBeCopiedToAnotherBroker(t *testing.T) {
	n, id := shardtest.NewQueue(t, 5, "retention.ms", "1m")
	w := queuetest.FailJobs(n, id, 0, 5, 1, 2, 3)
	passSlowly(n, 2*time.Minute)
	queuetest.EndDead(w, proto.SettlementDiscard, 2, 3, 1)
	standby, to := shardtest.NewQueue(t, 5)
	copied := queuetest.FailJobs(standby, to, 0, 5)
	for from := int64(0); from < math.MaxInt64; copied.Wait(time.Second) {
		source := n.Owner(id).Parts(id).Queue
		source.Archiver().Export(source.GroupAt(0), from, func(batch proto.Batch, _ []archive.Job, next int64, err *proto.Error) {
			if from = next; err != nil {
				t.Fatal(err)
			} else if batch == nil {
				from = math.MaxInt64
				return
			}
			target := standby.Owner(to).Parts(to).Queue
			target.Archiver().Import(target.GroupAt(0), batch, func(err *proto.Error) {
				if err != nil {
					t.Fatal(err)
				}
			})
		})
		n.RunUntilIdle()
	}
	wantDead(copied, 1, 3)
	queuetest.EndDead(copied, proto.SettlementRequeue, 0, 5, 2)
}

func TestAFailedAppendReportsNoOffsetAsItsLimit(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "the test calls the partition directly")
	n, id := shardtest.NewQueue(t, 10, "retention.ms", "1m")
	queuetest.FailJobs(n, id, 0, 10, 3)
	passSlowly(n, 5*time.Minute)
	const requestID = 1 << 40
	var response mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.RequestID == requestID {
			response = *m
		}
		return m.RequestID == requestID
	}
	stored := archiveOf(n).Partitions[0].ID
	from := n.Owner(stored).Address()
	from.Shard++ // Intercept doesn't see a shard's messages to itself
	n.Owner(stored).Message(&mail.Message{Kind: mail.MessageAppendInternal, Partition: stored, RequestID: requestID, From: from,
		Batch: n.Batch(shardtest.BatchSpec{Records: 1, Producer: int64(core.DeadLetterProducerMin)})})
	n.Drop(stored)
	n.RunUntilIdle()
	if response.Code == proto.CodeNone || response.ErrorLimit() != 0 {
		t.Errorf("got %v with the limit %d, want an error without a limit", response.Code, response.ErrorLimit())
	}
}
