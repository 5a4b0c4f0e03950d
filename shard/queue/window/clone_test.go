package window

import "testing"

func TestANewLeaderDoesNotCopyWaitingRecords(t *testing.T) {
	const jobs = 1000 * blockSlots
	committed := New(0, 1)
	committed.Apply(&Op{Kind: MakeSparse}, 0)
	committed.Apply(&Op{Kind: Retry, Next: jobs, Attempts: 1, Time: 10}, 0)
	committed.Apply(&Op{Kind: Retry, Next: jobs, Attempts: 2, Time: 1000}, 0)
	committed.Apply(&Op{Kind: Lease, Next: 1, Attempts: 3}, 0)
	allocations := testing.AllocsPerRun(1, func() {
		w := committed.Clone()
		w.Recover(0, 20, 0, 0, noRest)
		w.Expire(0, 20, 0, noRest, onTime)
		if w.Apply(&Op{Kind: Settle, Base: 5, Next: 6}, 0); w.Delayed() != jobs-2 || w.Pending(5) {
			t.Fatalf("the clone has %d delayed records, want %d", w.Delayed(), jobs-2)
		}
	})
	if committed.check(t); allocations > 10 || !committed.Pending(5) {
		t.Fatalf("the clone took %v allocations, and the original's record is %+v", allocations, committed.record(5))
	}
}
