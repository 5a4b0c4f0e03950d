package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const coldJobs = 50

// coldQueue returns a partition whose jobs are only on disk.
func coldQueue(t *testing.T, priorities string) (*shardtest.Node, core.PartitionID) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "queue.priorities", priorities).Partitions[0].ID
	shardtest.ProduceN(n, id, coldJobs/10, 10, 10<<10)
	n.Stop()
	n.Crash(1, mem.CrashOptions{})
	return n, id
}

// keepLeasing subscribes again after each storage error, as the SDKs do. It acks and counts its jobs.
func keepLeasing(t *testing.T, w *shardtest.Worker, rounds int) (jobs, failures int) {
	for range rounds {
		w.Lease(0)
		for _, job := range append(w.Credit(2*coldJobs), w.Wait(2*time.Second)...) {
			w.Ack(1, job.Offset, job.Offset+1)
			jobs++
		}
		for _, err := range w.Errors {
			if failures++; err.Code != proto.CodeStorageError {
				t.Fatalf("the worker gets %v, want STORAGE_ERROR", err)
			}
		}
		w.Errors = nil
		w.Disconnect()
		w.Conn.Serial++
	}
	return jobs, failures
}

func TestJobsWaitForADiskThatFailsReads(t *testing.T) {
	for _, priorities := range []string{"1", "2"} { // with priorities, a scanner reads the jobs first
		n, id := coldQueue(t, priorities)
		disk, w := n.Disks[0].Dir.FS, n.Worker(id, 1)
		disk.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
		if _, failures := keepLeasing(t, w, 300); failures == 0 {
			t.Errorf("%s priorities: the worker got no error", priorities)
		}
		disk.ClearFaults()
		if jobs, _ := keepLeasing(t, w, 1); jobs != coldJobs {
			t.Errorf("%s priorities: %d jobs ran after the outage, want %d", priorities, jobs, coldJobs)
		}
	}
}

func TestAQueuePassesABadSector(t *testing.T) {
	for priorities, want := range map[string]int{"1": 10, "2": 20} { // a corrupt job may have either priority
		n, id := coldQueue(t, priorities)
		disk, w := n.Disks[0].Dir.FS, n.Worker(id, 1)
		disk.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1, Start: 160 << 10, End: 161 << 10})
		before, _ := keepLeasing(t, w, 5)
		if dead := w.Describe().Dead; dead > 0 {
			t.Errorf("%s priorities: %d jobs are dead after 10 seconds", priorities, dead)
		}
		if priorities == "1" && before != 10 { // with priorities, the unreadable jobs may be more urgent
			t.Errorf("%d jobs ran in 10 seconds, want the 10 before the bad sector", before)
		}
		after, _ := keepLeasing(t, w, 10)
		if dead := int(w.Describe().Dead); dead != want || before+after != coldJobs-10 {
			t.Errorf("%s priorities: %d jobs ran and %d are dead, want only one batch of 10 dead", priorities, before+after, dead)
		}
		disk.ClearFaults()
		queuetest.TryRequeue(w, 0, coldJobs)
		if jobs, _ := keepLeasing(t, w, 2); jobs != 10 || w.Describe().Dead > 0 {
			t.Errorf("%s priorities: %d requeued jobs ran once the sector was readable, want 10", priorities, jobs)
		}
	}
}

func TestAQueueBacksOffFromAFailingDisk(t *testing.T) {
	n, id := coldQueue(t, "1")
	w := n.Worker(id, 1)
	w.Lease(0)
	w.Credit(1) // a worker that has a job gets no error, so the broker does the retrying
	fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
	w.Credit(coldJobs)
	failedReads := func() int {
		before := fault.Hits()
		for range 250 {
			w.Wait(20 * time.Millisecond) // it adds another 20 ms
		}
		return fault.Hits() - before
	}
	failedReads() // the backoff grows
	if hits := failedReads(); hits < 10 || hits > 200 {
		t.Errorf("%d reads failed in 10 seconds, want one round of reads each second", hits)
	}
}
