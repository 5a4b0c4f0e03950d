package segment

import "testing"

// A crash can leave closed segments with their preallocated space, which must not count as records.
func TestRetentionBySizeIgnoresSpacePreallocatedBeforeACrash(t *testing.T) {
	const limit, recordBytes = 256 << 10, 16 << 10
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.RetentionBytes, o.log.SegmentBytes = limit, limit/2
	})
	o := r.serve(16)[0]
	fillSegments := func(n int) {
		for range n {
			o.append(1, recordBytes)
			r.settle()
			o.log.writing.rollWanted = true
			r.store.logs.requestFlush(o.log, o.log.index)
			for range 3 {
				r.tick(second)
			}
		}
	}
	r.store.ports.Workers = &slowFinalizing{Workers: &r.workers}
	fillSegments(8)
	r.kill(1)
	o = r.reopen(16)[0]
	if bytes, _ := o.logBytes(); bytes < 3*limit {
		t.Fatalf("the files have only %d bytes, so the crash left too little preallocated space", bytes)
	}
	for range 10 {
		r.tick(second)
	}
	if start := o.log.StartOffset(); start != 0 {
		t.Fatalf("retention deleted %d of 8 records from a log that is below its size limit", start)
	}
	if size := o.log.SizeBytes(); size < 8*recordBytes || size > limit {
		t.Fatalf("the log reports %d bytes for 8 records of %d bytes", size, recordBytes)
	}

	// The recovered records still count toward the limit.
	fillSegments(10)
	if start := o.log.StartOffset(); start == 0 || start >= 8 {
		t.Fatalf("the log starts at %d, want only some of the 8 recovered records deleted", start)
	}
}
