package remote_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/object"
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
