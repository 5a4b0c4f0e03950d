package segment

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// offloadedLeader returns a leader with 16 records, 10 seconds apart, that are all in the bucket only.
// Its manifest is a single page, four levels above the objects.
func offloadedLeader(t *testing.T) *tieredLeader {
	r := newTieredLeader(t, 0, tiered(-1, 0))
	for range 16 {
		r.tick(10e9)
		r.produce(1)
	}
	r.upload(16)
	r.idle()
	if r.wantStarts("after the upload", 0, 16); len(r.manifest.Entries) != 1 {
		t.Fatalf("the manifest has %d entries, want 1", len(r.manifest.Entries))
	}
	return r
}

func TestRetentionByAgeMovesByObjectsInsidePages(t *testing.T) {
	r := offloadedLeader(t)
	r.configure(func(o *LogOptions) { o.RetentionNanos = 155e9 })
	for start := range core.Offset(17) {
		r.idle()
		r.wantStarts("as the records expire", start, 16)
		reads := r.pageReads
		if r.idle(); r.pageReads != reads {
			t.Fatalf("at offset %d, checks that moved nothing read %d pages", start, r.pageReads-reads)
		}
		r.tick(10e9 - 160e6)
	}
}

func TestRetentionBySizeCountsTheBucket(t *testing.T) {
	r := offloadedLeader(t)
	r.configure(func(o *LogOptions) { o.RetentionBytes = 11 * tieredRecordBytes })
	r.idle()
	r.wantStarts("with a limit of 11 records", 5, 16)
	r.produce(2)
	r.idle()
	r.wantStarts("after two more", 7, 16)
	if total := r.log.TotalBytes(); total < 11*tieredRecordBytes || total > 12*tieredRecordBytes {
		t.Fatalf("the total size is %d, want that of 11 records", total)
	}
	r.powerCut()
	r.commitAll()
	r.wantStarts("after a power failure", 7, 16)
}

func TestRetentionDoesNotWaitForTheBucket(t *testing.T) {
	r := offloadedLeader(t)
	r.produce(1)
	r.upload(17)
	r.bucketHidden = true
	r.configure(func(o *LogOptions) { o.RetentionBytes = 3 * tieredRecordBytes })
	r.idle()
	if r.log.StartOffset() != 0 {
		t.Fatalf("the log starts at %d, inside a page that could not be read", r.log.StartOffset())
	}
	r.produce(2)
	r.idle()
	if r.log.StartOffset() != 16 {
		t.Fatalf("the log starts at %d, want 16, the end of the page", r.log.StartOffset())
	}
}

func TestTrimMovesTheLogStartThroughTheBucket(t *testing.T) {
	r := offloadedLeader(t)
	r.produce(8)
	for _, start := range []core.Offset{3, 16, 23} {
		if err := r.store.Trim(r.log, start); err != nil {
			t.Fatal(err)
		}
		r.idle()
		r.restart()
		r.wantStarts("after a trim", start, max(start, 16))
		r.lead(r.log.Term() + 1)
		r.idle()
	}
	if first := r.log.firstStored(); first <= 16 {
		t.Fatalf("the segments begin at %d, although the trim went past the remote end", first)
	}
}

func TestCompactionStaysBelowTheRemoteEnd(t *testing.T) {
	r := newTieredLeader(t, 0, func(o *storeFixtureOptions) {
		tiered(0, 0)(o)
		o.log.Compact, o.store.CompactNanos = true, 1
	})
	for i := range 24 {
		r.reader().appendKeyed("key", bytes.Repeat([]byte{byte(i)}, tieredRecordBytes))
		r.settle()
		r.noteRecord()
		r.idle()
	}
	want := func(when string, records int) {
		t.Helper()
		r.idle()
		if _, got := r.reader().keys(); got != records {
			t.Fatalf("%s: %d records are left, want %d", when, got, records)
		}
	}
	want("before the first upload", 24)
	r.store.PauseCompaction(r.log)
	r.upload(7)
	if want("with a hold", 24); r.log.CompactionID() != 0 {
		t.Fatalf("the compaction ID is %d before the first pass", r.log.CompactionID())
	}
	r.log.ResumeCompaction()
	r.configure(func(o *LogOptions) { o.Tiered = false }) // the manifest is not emptied yet
	want("with two segments uploaded", 19)
	id := r.log.CompactionID()
	if r.restart(); id == 0 || r.log.CompactionID() != id {
		t.Fatalf("the compaction ID was %d, and is %d after a restart", id, r.log.CompactionID())
	}
}

// The bucket may have older values of the keys.
func TestLogThatOnceOffloadedIsCompactedButKeepsItsTombstones(t *testing.T) {
	r := newTieredLeader(t, 0, func(o *storeFixtureOptions) {
		tiered(-1, -1)(o)
		o.store.CompactNanos, o.log.TombstoneNanos = 1, 1
	})
	write := func(key string, value []byte) {
		r.reader().appendKeyed(key, value)
		r.settle()
		r.noteRecord()
		r.idle()
	}
	write("deleted", nil)
	for range 15 {
		write("key", make([]byte, tieredRecordBytes))
	}
	r.upload(3)
	r.configure(func(o *LogOptions) { o.Compact, o.LocalRetentionBytes = true, 0 })
	for range 15 {
		write("key", make([]byte, tieredRecordBytes))
	}
	last, records := r.reader().keys()
	if _, kept := last["deleted"]; !kept || records > 15 || r.log.LocalStart() != 0 {
		t.Fatalf("%d of 31 records are left from offset %d; the tombstone is kept: %t", records, r.log.LocalStart(), kept)
	}
}
