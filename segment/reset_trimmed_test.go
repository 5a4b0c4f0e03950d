package segment

import "testing"

func TestATrimFreesAFollowerThatCannotFlushItsJournal(t *testing.T) {
	leader, r := newReplica(t, nil), newReplica(t, smallSegments)
	leader.lead(1)
	r.promise(1)
	replicate := func(records int) {
		leader.write(records, 20<<10)
		r.catchUp(leader)
		leader.commitAll()
		r.commitAll()
	}
	replicate(10)
	r.restart()
	total, free, _ := r.fs.Space()
	r.fs.SetCapacity(total - free + 60<<10)
	for range 6 {
		replicate(1)
	}
	r.store.AdvanceFollowerStart(r.log, r.log.end)
	for range 10 {
		r.tick(1e9)
	}
	if _, free, _ = r.fs.Space(); free < 200<<10 {
		t.Fatalf("only %d bytes are free", free)
	}
	r.fs.SetCapacity(total)
	r.powerCut()
	if replicate(1); r.sum != leader.sum || r.log.start != 16 || r.log.end != 17 {
		t.Errorf("the log has offsets [%d, %d) and state %d, want [16, 17) and %d", r.log.start, r.log.end, r.sum, leader.sum)
	}
	r.verify()
}
