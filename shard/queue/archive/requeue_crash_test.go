package archive_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// archivedJobs is the number of jobs from archivePages, which need three pages.
const archivedJobs = 12

// archivePages returns a queue whose jobs are all in the archive. Each has its own key.
func archivePages(t *testing.T, cleanup string) (*shardtest.Node, core.PartitionID, *shardtest.Worker) {
	n, id := shardtest.NewQueue(t, 0, "retention.ms", "1m", "cleanup.policy", cleanup)
	for job := range archivedJobs {
		n.One(valuesRequest(n, id, fmt.Sprintf("%d=%s", job, strings.Repeat("x", 60_000))))
	}
	w := queuetest.FailJobs(n, id, 0, archivedJobs, offsetsIn(0, archivedJobs)...)
	passSlowly(n, 3*time.Minute)
	queuetest.WantLogStart(n, id, "past the retention", archivedJobs)
	return n, id, w
}

func sendRequeue(w *shardtest.Worker, base, next int64) mail.Request {
	r := w.Request(mail.RequestSettle)
	r.Body = &mail.Settle{Group: w.Group, Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementRequeue, 0, base, next)}}
	w.N.Send(&r)
	return r
}

// wantListedOrRequeued checks that each job from archivePages is either dead or back in the log, exactly once. It
// requeues the dead ones, and returns the number of the others.
func wantListedOrRequeued(w *shardtest.Worker, id core.PartitionID, when string) int {
	n := w.N
	n.T.Helper()
	w.Wait(2 * time.Second)
	dead := int(w.Describe().Dead)
	queuetest.EndDead(w, proto.SettlementRequeue, 0, archivedJobs, dead)
	var keys []string
	for _, r := range n.ReadAll(id) {
		keys = append(keys, string(r.Key))
	}
	slices.Sort(keys)
	if len(keys) != archivedJobs || len(slices.Compact(slices.Clone(keys))) != archivedJobs || n.Alerts[port.LossOfJobs] > 0 {
		n.T.Fatalf("%s: with %d jobs listed as dead, the requeued jobs are %v and the alerts are %v, want each job once",
			when, dead, keys, n.Alerts)
	}
	return archivedJobs - dead
}

func TestACrashLeavesEachJobEitherListedOrRequeued(t *testing.T) {
	for _, cleanup := range []string{"delete", "compact,delete"} {
		n, id, w := archivePages(t, cleanup)
		sendRequeue(w, 1, archivedJobs-1)
		var disks []*mem.FS
		for turn := uint64(0); n.Turn(); turn++ {
			for _, fate := range []mem.Fate{mem.FateDrop, mem.FateKeep, mem.FateRandom} {
				disks = append(disks, n.Disks[0].Dir.FS.Crash(turn, mem.CrashOptions{Data: fate, Entries: fate, InFlight: fate}))
			}
		}
		outcomes := map[int]bool{}
		for i, disk := range disks {
			n.Restart(disk)
			outcomes[wantListedOrRequeued(w, id, fmt.Sprintf("%s, crash %d", cleanup, i))] = true
		}
		if len(outcomes) != 4 {
			t.Errorf("%s: the numbers of requeued jobs are %v, want a crash before and after each of the three pages", cleanup, outcomes)
		}
	}
}

// Each of a requeue's operations on segments fails in turn. The broker then either continues or loses power. A failure
// of the journal stops the broker, and is therefore a crash.
func TestAFailedDiskOperationLeavesEachJobEitherListedOrRequeued(t *testing.T) {
	for skip := 0; ; skip++ {
		n, id, w := archivePages(t, "delete")
		n.Stop()
		shardtest.PowerLoss(n) // empties the cache
		w.Wait(2 * time.Second)
		fs := n.Disks[0].Dir.FS
		fault := fs.Inject(&mem.Fault{Path: "topics/*", Skip: skip})
		sendRequeue(w, 0, archivedJobs)
		if n.RunUntilIdle(); fault.Hits() == 0 {
			if skip == 0 {
				t.Fatal("the requeue has not used the disk")
			}
			return
		}
		disk := fs.Crash(uint64(skip), mem.CrashOptions{Data: mem.FateRandom, Entries: mem.FateRandom, InFlight: mem.FateRandom})
		passSlowly(n, 10*time.Second)
		n.Responses()
		wantListedOrRequeued(w, id, fmt.Sprintf("operation %d has failed", skip))
		n.Restart(disk)
		wantListedOrRequeued(w, id, fmt.Sprintf("a crash after operation %d has failed", skip))
	}
}

// Backups and mirrors rely on this order to miss no job.
func TestARequeuedJobStaysListedUntilItsCopyIsReadable(t *testing.T) {
	n, id, w := archivePages(t, "delete")
	sendRequeue(w, 0, archivedJobs)
	for turn := 0; n.Turn(); turn++ {
		parts := n.Owner(id).Parts(id)
		listed, requeued := parts.Offsets.Table.Window(w.Group).Spans.Jobs(), int64(parts.HighWatermark())-archivedJobs
		if listed+requeued < archivedJobs {
			t.Fatalf("after turn %d, %d jobs are listed and %d are readable, want %d in all", turn, listed, requeued, archivedJobs)
		}
	}
}

// The disk hangs for longer than any timeout, and the operator tries again meanwhile.
func TestAStalledDiskLeavesEachJobEitherListedOrRequeued(t *testing.T) {
	for turns, working := 0, true; working; turns++ {
		n, id, w := archivePages(t, "delete")
		sendRequeue(w, 0, archivedJobs)
		for range turns {
			working = n.Turn()
		}
		n.Held = true
		for second := range 12 {
			if n.Clock.Advance(time.Second); second == 6 {
				sendRequeue(w, 0, archivedJobs)
			}
			for range 10 {
				n.Turn()
			}
		}
		n.Held = false
		w.RunUntilIdle()
		wantListedOrRequeued(w, id, fmt.Sprint("a stall after turn ", turns))
	}
}
