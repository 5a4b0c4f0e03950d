package operate

import (
	"context"
	"testing"

	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

func TestAnArchivedJobIsFoundInFewReads(t *testing.T) {
	const start, end, pageJobs, late = 5_000, 105_000, 100, 70_000
	reads := 0
	read := archiveReader(func(_ context.Context, from int64) (jobs []DeadLetter, next int64, _ error) {
		reads++
		for next = max(from, start); next < end && len(jobs) < pageJobs; next++ {
			offset := 2 * next
			if next == late {
				offset = 1 // this job failed long after its neighbors
			}
			jobs = append(jobs, DeadLetter{Provenance: deadletter.Provenance{Offset: offset}})
		}
		return jobs, next, nil
	})
	for _, c := range []struct {
		offset   int64
		found    bool
		readsMax int
	}{{2 * start, true, 1}, {123_456, true, 25}, {2*end - 2, true, 25}, {1, true, 1025}, {123_457, false, 1025}} {
		reads = 0
		job, err := read.find(t.Context(), c.offset)
		if err != nil || (job != nil) != c.found || c.found && job.Provenance.Offset != c.offset || reads > c.readsMax {
			t.Errorf("got %+v and error %v in %d reads, want %+v", job, err, reads, c)
		}
	}
}
