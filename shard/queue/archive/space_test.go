package archive_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// mixedArchive archives 30 small jobs for each of two groups, then 20 large ones and a small one for group g.
func mixedArchive(t *testing.T) (n *shardtest.Node, id core.PartitionID, w, other *shardtest.Worker) {
	n = shardtest.New(t, 2)
	id = n.Create("jobs", 1, "retention.ms", "10s").Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 30, 10)
	shardtest.ProduceN(n, id, 20, 1, 100_000)
	queuetest.Produce(n, id, proto.CodecZstd, "a")
	w, other = n.Worker(id, 1), n.Worker(id, 2)
	other.Group = "other"
	queuetest.FailJobsOf(w, 0, 51, offsetsIn(0, 51)...)
	queuetest.FailJobsOf(other, 0, 51, offsetsIn(0, 30)...)
	passSlowly(n, 2*time.Minute)
	wantArchived(n, 0, 81)
	return n, id, w, other
}

// wantArchived checks the offsets of the archive's log.
func wantArchived(n *shardtest.Node, start, end core.Offset) {
	n.T.Helper()
	id := archiveOf(n).Partitions[0].ID
	if r := n.Owner(id).Parts(id).Replica; r.LogStartOffset() != start || r.LogEndOffset() != end {
		n.T.Fatalf("the archive has the offsets [%d, %d), want [%d, %d)", r.LogStartOffset(), r.LogEndOffset(), start, end)
	}
}

func TestTheArchiveIsRewrittenOnceMostOfItsBytesAreObsolete(t *testing.T) {
	n, _, w, other := mixedArchive(t)
	queuetest.EndDead(w, proto.SettlementDiscard, 30, 33, 3)
	passSlowly(n, time.Minute)
	wantArchived(n, 0, 81)
	queuetest.EndDead(w, proto.SettlementDiscard, 33, 50, 17)
	passSlowly(n, time.Minute)
	wantArchived(n, 81, 81+61)
	wantDead(w, append(offsetsIn(0, 30), 50)...)
	wantDead(other, offsetsIn(0, 30)...)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, 51, 31)
}

func TestOneArchivedJobDoesNotKeepItsSegment(t *testing.T) {
	for _, discarded := range [][2]int64{{0, 29}, {1, 30}} {
		n := shardtest.New(t, 2)
		id := n.Create("jobs", 1, "retention.ms", "10s").Partitions[0].ID
		shardtest.ProduceN(n, id, 30, 1, 130_000)
		w := queuetest.FailJobs(n, id, 0, 30, offsetsIn(0, 30)...)
		passSlowly(n, 2*time.Minute)
		wantArchived(n, 0, 30)
		queuetest.EndDead(w, proto.SettlementDiscard, discarded[0], discarded[1], 29)
		passSlowly(n, 2*time.Minute)
		archive := archiveOf(n).Partitions[0].ID
		if r := n.Owner(archive).Parts(archive).Replica; r.TotalBytes() > 1<<20 || r.LogEndOffset() > 32 {
			t.Errorf("%v: the archive has %d bytes after %d rewrites, want less than 1 MiB after at most two",
				discarded, r.TotalBytes(), r.LogEndOffset()-30)
		}
		wantDead(w, discarded[1]%30)
	}
}

func TestARewriteOfTheArchiveSurvivesAPowerLossInAnyTurn(t *testing.T) {
	interrupted := false
	for turns := 0; turns < 150; turns += 7 {
		n, _, w, other := mixedArchive(t)
		archive := archiveOf(n).Partitions[0].ID
		queuetest.EndDead(w, proto.SettlementDiscard, 30, 50, 20)
		n.Clock.Advance(11 * time.Second)
		for range turns {
			n.Turn()
		}
		r := n.Owner(archive).Parts(archive).Replica
		interrupted = interrupted || r.LogEndOffset() > 81 && r.LogStartOffset() < 81
		shardtest.PowerLoss(n)
		passSlowly(n, time.Minute)
		wantDead(w, append(offsetsIn(0, 30), 50)...)
		wantDead(other, offsetsIn(0, 30)...)
		if start := n.Owner(archive).Parts(archive).Replica.LogStartOffset(); start < 80 || n.Alerts[port.LossOfJobs] > 0 {
			t.Fatalf("turn %d: the archive starts at %d with the alerts %v, want the large jobs deleted", turns, start, n.Alerts)
		}
	}
	if !interrupted {
		t.Error("no power loss has interrupted the rewrite")
	}
}

func TestARewriteOfTheArchiveWaitsForABackup(t *testing.T) {
	n, id, w, _ := mixedArchive(t)
	queuetest.EndDead(w, proto.SettlementDiscard, 30, 50, 20)
	jobs := 0
	for page := (&proto.ExportJobsResponse{More: true}); page.More; passSlowly(n, 20*time.Second) {
		page = n.One(mail.Request{Kind: mail.RequestCopyJobs, Partition: id, LeaderEpoch: -1,
			Body: &proto.ExportJobsRequest{Group: "g", Archive: true, FromOffset: page.NextOffset}}).Body.(*proto.ExportJobsResponse)
		if page.More {
			jobs += int(proto.Batch(page.Archived).Count())
		}
	}
	if jobs != 31 {
		t.Errorf("the backup has %d jobs, want 31", jobs)
	}
	wantArchived(n, 81, 81+61)
}

// An open console asks for the first page again and again.
func TestARewriteOfTheArchiveWaitsForReadersForAtMostAnHour(t *testing.T) {
	n, id, w, _ := mixedArchive(t)
	queuetest.EndDead(w, proto.SettlementDiscard, 30, 50, 20)
	poll := func(d time.Duration) {
		for range d / (20 * time.Second) {
			n.One(mail.Request{Kind: mail.RequestCopyJobs, Partition: id, LeaderEpoch: -1,
				Body: &proto.ExportJobsRequest{Group: "g", Archive: true}})
			queuetest.Pass(n, 20*time.Second)
		}
	}
	poll(55 * time.Minute)
	wantArchived(n, 0, 81)
	poll(10 * time.Minute)
	wantArchived(n, 81, 81+61)
}

func TestTheArchiveIsTrimmedIfARestartFollowsAReset(t *testing.T) {
	n, id, _, _ := mixedArchive(t)
	for _, group := range []string{"g", "other"} {
		n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: group, Owner: 2, Offset: 51})
	}
	wantArchived(n, 0, 81)
	shardtest.PowerLoss(n)
	passSlowly(n, time.Minute)
	wantArchived(n, 81, 81)
}
