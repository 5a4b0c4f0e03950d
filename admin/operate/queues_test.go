package operate

import (
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestQueueListReportsAPartitionThatItCannotCount(t *testing.T) {
	var q QueueSummary
	q.addPartition(&pulsemq.QueuePartition{Topic: "mail", Ready: 3})
	q.addPartition(&pulsemq.QueuePartition{Topic: "sms", Partition: 1, Err: errors.New("corrupt")})
	const want = "topic sms partition 1: corrupt"
	if q.Ready != 3 || len(q.Topics) != 2 || q.Incomplete != want {
		t.Errorf("got %+v, want 3 ready jobs, 2 topics and %q", q, want)
	}
}

func TestAResetCountsDroppedAndRerunJobs(t *testing.T) {
	// Offsets 10 to 29 have been delivered, and 5 of them are unfinished. 30 to 99 are new.
	p := &pulsemq.QueuePartition{LowOffset: 10, HighOffset: 30, HighWatermark: 100, Window: 20,
		WindowMax: 1000, Available: 70, Ready: 70, Leased: 2, Delayed: 3}
	for to, want := range map[int64][2]int64{0: {0, 25}, 10: {0, 15}, 12: {2, 15}, 28: {5, 2},
		30: {5, 0}, 100: {75, 0}} {
		if dropped, rerun := resetEffect(p, to); [2]int64{dropped, rerun} != want {
			t.Errorf("a reset to %d drops %d jobs and reruns %d, want %v", to, dropped, rerun, want)
		}
	}
}
