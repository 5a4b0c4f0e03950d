package queue_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestJobsAreDeadOnlyIfReadErrorsPersist(t *testing.T) {
	const jobs = 50
	for _, priorities := range []string{"1", "2"} { // with priorities, a scanner reads the jobs first
		for failures, persist := range map[int]bool{1: false, 20: false, 1 << 30: true} {
			n := shardtest.New(t, 1)
			id := n.Create("t", 1, "queue.priorities", priorities).Partitions[0].ID
			shardtest.ProduceN(n, id, jobs/10, 10, 10<<10)
			n.Stop()
			n.Crash(1, mem.CrashOptions{})
			fault := n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: failures})
			w := n.Worker(id, 1)
			w.Lease(0)
			delivered := len(w.Credit(2 * jobs))
			for range 400 {
				delivered += len(w.Wait(25 * time.Millisecond))
			}
			dead := int(w.Describe().Dead)
			if fault.Hits() == 0 || !persist && delivered != jobs || (dead > 0) != persist {
				t.Errorf("%s priorities, %d of %d read errors: %d jobs were delivered and %d are dead; want dead jobs: %v",
					priorities, fault.Hits(), failures, delivered, dead, persist)
			}
		}
	}
}
