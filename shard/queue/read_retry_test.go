package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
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

func TestAScrubLetsAQueuePassABadSector(t *testing.T) {
	for priorities, want := range map[string]int{"1": 10, "2": 20} { // a corrupt job may have either priority
		n, id := coldQueue(t, priorities)
		n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1, Start: 160 << 10, End: 161 << 10})
		w := n.Worker(id, 1)
		before, _ := keepLeasing(t, w, 5)
		if dead := w.Describe().Dead; dead > 0 {
			t.Errorf("%s priorities: %d jobs are dead before the scrub", priorities, dead)
		}
		n.One(mail.Request{Kind: mail.RequestVerify, Partition: id, LeaderEpoch: -1})
		after, _ := keepLeasing(t, w, 5)
		if dead := int(w.Describe().Dead); dead != want || before+after != coldJobs-10 {
			t.Errorf("%s priorities: %d jobs ran and %d are dead, want only one batch of 10 dead", priorities, before+after, dead)
		}
	}
}
