package remote_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// pass advances the clock in steps that don't time out a request between partitions.
func (b *broker) pass(d time.Duration) {
	for range d / (4 * time.Second) {
		b.wait(4 * time.Second)
	}
}

// archiveJob adds a dead job, flushes it, and lets it move to the archive.
func (b *broker) archiveJob() *shardtest.Worker {
	offset := b.end()
	b.produce(1)
	w := b.Worker(b.id, 1)
	w.Lease(offset)
	w.Credit(1)
	w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, int64(offset), int64(offset)+1))
	w.Disconnect()
	b.flush()
	if b.pass(time.Minute); b.parts().Log.StartOffset() <= offset {
		b.t.Fatal("the job has not been archived")
	}
	return w
}

// archive returns a broker whose partition is the archive of b's.
func (b *broker) archive() *broker {
	archive := *b
	archive.id = b.View.TopicByName(core.ArchiveTopic(b.View.TopicByName("t").ID)).Partitions[0].ID
	return &archive
}

func (b *broker) wantPoint(what string, start, end core.Offset) {
	b.t.Helper()
	if p, _ := b.point(); p.State.LogStart != start || p.State.NextOffset != end {
		b.t.Fatalf("%s: the restore point has the offsets [%d, %d), want [%d, %d)", what, p.State.LogStart, p.State.NextOffset, start, end)
	}
}

func newArchivingBroker(t *testing.T) (*broker, *shardtest.Worker) {
	b := newBroker(t, small, "retention.ms", "10s", "remote.restore.point.ms", "1d")
	w := b.archiveJob()
	b.flush()
	b.pass(8 * time.Second)
	return b, w
}

func TestARestorePointWaitsUntilTheArchiveHasUploadedItsJobs(t *testing.T) {
	b, _ := newArchivingBroker(t)
	b.Bucket.Hold = matching(core.BucketPut, object.PointPrefix(b.cluster, b.archive().id))
	b.archiveJob()
	b.flush()
	b.pass(time.Minute)
	b.wantPoint("while the archive can't upload", 1, 2)
	b.Bucket.Hold = nil
	b.pass(8 * time.Second)
	b.wantPoint("the topic", 2, 2)
	b.archive().wantPoint("the archive", 0, 2)
	if got := time.Duration(b.archive().status().PointIntervalNanos); got != core.Day {
		t.Errorf("the archive has a restore point every %v, want its topic's interval", got)
	}
}

func TestARestorePointDoesNotWaitForeverForTheArchive(t *testing.T) {
	b, _ := newArchivingBroker(t)
	b.Bucket.Hold = matching(core.BucketPut, object.PointPrefix(b.cluster, b.archive().id))
	b.archiveJob()
	b.produce(1)
	b.flush()
	b.wait(11 * time.Minute)
	b.wantPoint("the topic", 2, 3)
}

func TestARestorePointWaitsUntilTheUploadedMetadataListsTheArchive(t *testing.T) {
	b := newBroker(t, small, "retention.ms", "10s")
	b.Bucket.Hold = matching(core.BucketPut, object.MetadataPrefix(b.cluster))
	b.archiveJob()
	b.flush()
	b.pass(8 * time.Second)
	b.wantPoint("without the metadata", 0, 1)
	b.Bucket.Hold = nil
	b.pass(20 * time.Second)
	b.wantPoint("with the metadata", 1, 1)
}

func TestTheArchiveKeepsARequeuedJobUntilARestorePointHasItsCopy(t *testing.T) {
	b, w := newArchivingBroker(t)
	w.MustSettle(shardtest.Outcome(proto.SettlementRequeue, 0, 0, 1))
	b.pass(20 * time.Second)
	b.archive().flush()
	b.archive().wantPoint("before the topic's restore point", 0, 1)
	b.flush()
	b.pass(8 * time.Second)
	b.archive().flush()
	b.archive().wantPoint("after it", 1, 1)
}

func TestARestorePointHasAJobEitherListedOrRequeued(t *testing.T) {
	const offsetsSection, queuesSection = 2, 3
	requeued := map[int64]bool{}
	for turns, working := 0, true; working; turns++ {
		b, w := newArchivingBroker(t)
		r := w.Request(mail.RequestSettle)
		r.Body = &mail.Settle{Group: w.Group, Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementRequeue, 0, 0, 1)}}
		b.Send(&r)
		for range turns {
			working = b.Turn()
		}
		b.flush()

		var table offsetstate.Table
		sections := b.pointSections()
		if table.Restore(sections[offsetsSection]) != nil || table.RestoreQueues(sections[queuesSection]) != nil {
			t.Fatalf("a flush after turn %d: the restore point is unreadable", turns)
		}
		point, _ := b.point()
		listed, copies := table.Window(w.Group).Spans.Jobs(), int64(point.State.NextOffset)-1
		if requeued[copies] = true; listed+copies != 1 {
			t.Errorf("a flush after turn %d: the restore point has %d dead jobs and %d copies, want one in all", turns, listed, copies)
		}
	}
	if !requeued[0] || !requeued[1] {
		t.Errorf("the numbers of requeued jobs are %v, want a restore point before and after the requeue", requeued)
	}
}
