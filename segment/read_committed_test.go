package segment

import (
	"errors"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

func TestConsecutiveAbortedBatchesBecomeOneEmptyBatch(t *testing.T) {
	x := newTransactionLog(t, 10, nil)
	x.transact(1, "a", true)
	x.send(producerID(1), 1, 10, "b", "c")
	x.transact(2, "d", false)
	x.end(producerID(1), false)
	x.transact(1, "e", true)
	r := x.startRead(0, 1<<20)
	var got [][3]int64
	for b := range r.batches() {
		got = append(got, [3]int64{b.BaseOffset(), b.NextOffset(), int64(b.Count())})
	}
	if want := [][3]int64{{0, 1, 1}, {1, 4, 0}, {4, 5, 1}}; !slices.Equal(got, want) || r.Records != 2 ||
		r.Filtered != 0 || r.AbortedBytes == 0 {
		t.Errorf("the batches (base, next, records) are %v, want %v; the read is %+v", got, want, r.Read)
	}
}

func TestReadingCommittedRecordsDoesNotAllocate(t *testing.T) {
	x := newTransactionLog(t, 1, tinySegments)
	for range 2 { // one that the table has evicted, and one that it covers
		x.send(producerID(1), 1, 10, "aborted")
		x.transact(2, "committed", true)
		x.end(producerID(1), false)
		x.transact(1, "aborted", false)
	}
	x.send(producerID(1), 1, 10, "aborted")
	x.transact(2, "committed", true)
	x.transact(1, "aborted", false)
	x.roll(1)
	for _, offset := range []core.Offset{1, 7} {
		r := x.startRead(offset, 1)
		read := func() {
			r.Release()
			if !x.store.Read(&r.Read) || r.Records != 1 {
				t.Fatalf("the read at %d did not return its record from memory: %v", offset, r.Err)
			}
		}
		committed := testing.AllocsPerRun(10, read)
		r.Aborted = nil // the fixture's buffers come from the heap, so even a plain read allocates
		if plain := testing.AllocsPerRun(10, read); committed > plain {
			t.Errorf("the read at %d allocates %v times, and a plain read %v times", offset, committed, plain)
		}
	}
}

func TestTheSearchFindsMarkersThatAreNotInASegment(t *testing.T) {
	x := newTransactionLog(t, 1, nil)
	x.transact(1, "a", false)
	x.transact(1, "b", true)
	x.evict()
	if got := x.checkAll(); len(got) != 1 || len(x.log.segments) > 0 {
		t.Errorf("offsets %v are visible, and the log has %d segments, want 1 record and none", got, len(x.log.segments))
	}
}

// loadedIndexes returns how many of the log's closed segments have their index in memory.
func (x *transactionLog) loadedIndexes() (n int) {
	for _, g := range x.log.segments[:len(x.log.segments)-1] {
		if g.index != nil {
			n++
		}
	}
	return n
}

func TestTheSearchStopsAtTheFirstStableOffsetAfterTheRead(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { tinySegments(o); o.log.Compact = compacted })
		x.transact(1, "a", true)
		x.roll(8)
		x.transact(1, "b", false)
		x.evict()
		if x.compact(); compacted && x.log.segments[0].header.ReplacesNext == 0 {
			t.Fatal("the log was not compacted")
		}
		x.reboot(true, x.removeIndexes)
		before, r := x.loadedIndexes(), x.startRead(0, 1)
		x.until("the read", func() bool { return r.done })
		if loaded := x.loadedIndexes() - before; r.Records != 1 || loaded != 1 {
			t.Errorf("compacted %t: the read returns %d records and loads %d indexes, want 1 and 1: %v",
				compacted, r.Records, loaded, r.Err)
		}
	}
}

// abortedLongAgo returns a log that has just restarted. Its first record is aborted by a marker two
// segments later, and the table has evicted that range.
func abortedLongAgo(t *testing.T, change func(*storeFixtureOptions)) (x *transactionLog, marker []byte) {
	x = newTransactionLog(t, 1, change)
	x.end(0, true)
	x.send(producerID(1), 1, 10, "aborted")
	x.roll(2)
	marker = x.end(producerID(1), false)
	x.end(0, true) // compaction would keep a segment's last marker anyway
	x.roll(1)
	x.transact(1, "committed", true)
	x.evict()
	x.roll(3)
	x.end(0, true)
	x.reboot(true, func() {})
	return x, marker
}

func TestATrimDuringTheSearchDoesNotExposeAbortedRecords(t *testing.T) {
	x, _ := abortedLongAgo(t, tinySegments)
	r := x.startRead(0, 1)
	x.until("the search", func() bool { return r.Bytes > 0 })
	held := x.workers.jobs
	if x.workers.jobs = nil; len(held) == 0 {
		t.Fatal("the search is not waiting for an index")
	}
	if err := x.store.Trim(x.log, x.log.end); err != nil {
		t.Fatal(err)
	}
	x.sync()
	x.workers.jobs = append(x.workers.jobs, held...)
	x.until("the read", func() bool { return r.done })
	if _, ok := errors.AsType[*RangeError](r.Err); !ok || r.Bytes > 0 {
		t.Errorf("the read returns %d bytes and error %v, want an offset out of range", r.Bytes, r.Err)
	}
}

func TestOffloadingDuringTheSearchMakesTheReadStartOver(t *testing.T) {
	x, _ := abortedLongAgo(t, tinySegments)
	r := x.startRead(0, 1)
	x.until("the search", func() bool { return r.Bytes > 0 })
	held := x.workers.jobs
	if x.workers.jobs = nil; len(held) == 0 {
		t.Fatal("the search is not waiting for an index")
	}
	x.manifest = manifestUpTo(x.log.end)
	o := x.logOptions()
	o.Tiered, o.LocalRetentionNanos, o.LocalRetentionBytes = true, -1, 0
	x.store.SetOptions(x.log, o)
	if x.idle(); x.log.LocalStart() == 0 {
		t.Fatal("the read's segment was not offloaded")
	}
	x.workers.jobs = append(x.workers.jobs, held...)
	x.until("the read", func() bool { return r.done })
	if !errors.Is(r.Err, ErrStoreBusy) || r.Bytes > 0 {
		t.Errorf("the read returns %d bytes and error %v, want it to be retried", r.Bytes, r.Err)
	}
}

func TestTheSearchFindsTheMarkersOfExpiredRecords(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { o.log.RetentionNanos = 20 * second })
	x.store.ports.Level = func() core.Level { return core.LevelNewest }
	x.transact(1, "aborted", false)
	x.transact(1, "committed", true)
	expired := x.log.end
	x.evict()
	for x.log.StartOffset() < expired {
		x.transact(1, "later", true)
		x.tick(second)
	}
	r := &fixtureRead{Read: Read{Log: x.log, Limit: expired, BytesMax: 1 << 20, Aborted: x.table, AlsoExpired: true}}
	if r.Owner = r; !x.store.Read(&r.Read) {
		x.until("the read", func() bool { return r.done })
	}
	if r.Err != nil || r.Records != 1 || r.AbortedBytes == 0 {
		t.Errorf("the read returns %d records and error %v, want only the committed record", r.Records, r.Err)
	}
}

// expectUnknownOutcome checks that the first record is reported as corrupt, and that the rest of the
// log is readable.
func (x *transactionLog) expectUnknownOutcome(when string) {
	x.t.Helper()
	got, err := x.visibleConfirmed(0, 1<<20)
	if corrupt, ok := errors.AsType[*CorruptError](err); !ok || corrupt.Start != 0 || corrupt.Next != 1 {
		x.t.Fatalf("%s: offsets %v are visible and the error is %v, want offset 0 to be corrupt", when, got, err)
	}
	if x.check(1, 1<<20); len(x.log.CorruptRanges()) != 1 {
		x.t.Fatalf("%s: the corrupt ranges are %+v, want one so that the replica is repaired", when, x.log.CorruptRanges())
	}
}

func TestALostMarkerNeverReadsAsACommit(t *testing.T) {
	x, marker := abortedLongAgo(t, tinySegments)
	healthy := x.copy(1<<20, func() {})
	x.corrupt(marker)
	x.checkAll() // the index still has the range
	x.reboot(true, x.removeIndexes)
	x.expectUnknownOutcome("with rebuilt indexes")
	x.reboot(true, func() {})
	x.expectUnknownOutcome("with the saved indexes")
	x.copy(1<<20, func() {}).expectUnknownOutcome("in a copy")

	x.epoch++
	healthy.lead(x.epoch)
	healthy.commitAll()
	if healthy.copyInto(x, 1<<20, func() {}); len(x.log.CorruptRanges()) > 0 {
		t.Errorf("the repaired log has the corrupt ranges %+v", x.log.CorruptRanges())
	}
	x.checkAll()
}

func TestAMarkerInAMissingSegmentNeverReadsAsACommit(t *testing.T) {
	x, marker := abortedLongAgo(t, tinySegments)
	x.reboot(true, func() {
		name, _ := x.find(marker)
		if err := x.fs.Remove(name); err != nil {
			t.Fatal(err)
		}
	})
	if got, err := x.visibleConfirmed(0, 1); !errors.Is(err, errMarkerLost) || len(got) > 0 {
		t.Errorf("offsets %v are visible, and the error is %v", got, err)
	}
}

func TestAReadReturnsTheRecordsBeforeAnUnknownOutcome(t *testing.T) {
	x := newTransactionLog(t, 1, tinySegments)
	x.transact(1, "committed", true)
	x.put(0, 1, 10, "plain")
	marker := x.transact(1, "aborted", false)
	x.evict()
	x.roll(3)
	x.reboot(true, func() { x.corrupt(marker); x.removeIndexes() })
	got, err := x.visibleConfirmed(0, 1<<20)
	if corrupt, ok := errors.AsType[*CorruptError](err); !ok || corrupt.Start != 2 || corrupt.Next != 3 || len(got) != 2 {
		t.Errorf("offsets %v are visible and the error is %v, want two records and offset 2 corrupt", got, err)
	}
}

func TestCorruptionWithoutOffsetsIsRepairedOnlyWithTransactions(t *testing.T) {
	for _, transactional := range []bool{false, true} {
		x := newTransactionLog(t, 1, tinySegments)
		if x.put(0, 1, 10, "a"); transactional {
			x.end(0, true)
		}
		x.put(0, 1, 10, "b")
		payload := []byte("an entry without offsets")
		if err := x.store.AppendControl(x.log, format.FrameState, payload, core.DurabilitySync, true); err != nil {
			t.Fatal(err)
		}
		x.roll(3)
		x.reboot(true, func() { x.corrupt(payload); x.removeIndexes() })
		x.store.Verify(x.log)
		x.until("the scrub", func() bool { x.tick(1e9); return !x.log.scrub.requested })
		if got := len(x.log.CorruptRanges()) > 0; got != transactional {
			t.Errorf("transactional %t: the corrupt ranges are %+v", transactional, x.log.CorruptRanges())
		}
		g := x.log.segments[0]
		x.store.indexes.load(g, noopIndexWaiter{})
		x.settle()
		for range 2 + int(suspect.ConfirmNanos/suspect.RereadNanos) { // until the corruption is confirmed, and the index is saved
			x.tick(suspect.RereadNanos)
		}
		index, err := format.LoadIndex(x.fs, g.stem()+format.IndexExtension, &g.header, g.end())
		if err != nil || index.Markers.Empty() == transactional {
			t.Errorf("transactional %t: the saved index is %+v: %v", transactional, index, err)
		}
	}
}

// abortMany writes markers that abort as many runs as possible, and returns the first one's payload.
func (x *transactionLog) abortMany(markers int) (first []byte) {
	for range markers {
		x.put(0, 1, 10, "a")
		var m format.Marker
		for i := range core.IntentsPerPartitionMax {
			m.Aborted = append(m.Aborted, format.AbortedRange{Producer: producerID(i), First: x.log.end - 1,
				Next: x.log.end})
		}
		if payload := x.mark(m); first == nil {
			first = payload
		}
		x.tick(1e6)
	}
	return first
}

func (x *transactionLog) checkRangeLimit(when string) {
	x.t.Helper()
	for _, g := range x.log.segments {
		index, _, err := format.OpenIndex(x.fs, g.stem(), &g.header, g.end(), true, new(format.Scanner))
		if err != nil || index.Markers.Aborted.Len() > format.SegmentRangesMax {
			x.t.Fatalf("%s: %s has %d ranges: %v", when, g.path, index.Markers.Aborted.Len(), err)
		}
	}
}

func TestRewritingASegmentAtStartupKeepsTheLimitOfAbortedRanges(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { o.store.FlushBytes = 4 << 20 })
	first := x.abortMany(12)
	x.store.logs.requestFlush(x.log, x.log.index)
	x.abortMany(8) // these are only in the journal
	x.reboot(false, func() { x.corrupt(first) })
	if len(x.log.segments) < 2 || len(x.log.CorruptRanges()) > 0 {
		t.Fatalf("the segment was not rewritten; the corrupt ranges are %+v", x.log.CorruptRanges())
	}
	x.checkRangeLimit("rewritten")
	x.reboot(true, func() {})
	x.checkRangeLimit("flushed")
	x.checkAll()
}

func TestNoSegmentExceedsTheLimitOfAbortedRanges(t *testing.T) {
	x := newTransactionLog(t, 1, func(o *storeFixtureOptions) { o.log.Compact, o.log.RetentionNanos = true, -1 })
	x.abortMany(10)
	x.reboot(true, func() {})
	x.abortMany(40)
	x.checkRangeLimit("written")
	x.copy(1<<20, func() {}).checkRangeLimit("copied")
	for range 3 {
		x.log.writing.rollWanted = true
		x.abortMany(2)
	}
	if x.compact(); x.log.segments[1].header.ReplacesNext == 0 {
		t.Fatal("the log was not compacted")
	}
	x.checkRangeLimit("compacted")
}

// BenchmarkReadCommitted reads 100 transactions of 10 batches each. The plain case reads the same
// log without a filter. In the evicted case, the records are older than the table of aborted ranges.
func BenchmarkReadCommitted(b *testing.B) {
	for _, source := range []string{"cache", "disk"} {
		for _, name := range []string{"plain", "committed", "evicted", "one-abort"} {
			b.Run(source+"/"+name, func(b *testing.B) { benchmarkRead(b, name, source == "disk") })
		}
	}
}

func benchmarkRead(b *testing.B, name string, fromDisk bool) {
	x := newTransactionLog(b, 1, nil)
	for i := range 100 {
		for range 10 {
			x.send(producerID(1), 1, 100, "a", "b", "c", "d", "e", "f", "g", "h")
		}
		x.end(producerID(1), name != "one-abort" || i != 50)
	}
	r := &fixtureRead{Read: Read{Log: x.log, Limit: x.log.end, BytesMax: 1 << 20}}
	if r.Owner = r; name != "plain" {
		r.Aborted = x.table
	}
	if name == "evicted" {
		x.transact(1, "a", false)
		x.evict()
	}
	// Thousands of later aborts would have pushed these records into a segment.
	x.sync()
	x.store.logs.requestFlush(x.log, x.log.index)
	x.settle()
	if fromDisk {
		x.store.tails.evict(evictBatchBytes)
	}
	if _, cached := x.log.cached(0); cached == fromDisk {
		b.Fatalf("the records are cached: %t", cached)
	}
	for b.Loop() {
		for r.Offset = 0; r.Offset < r.Limit; {
			if r.done = x.store.Read(&r.Read); !r.done {
				x.until("the read", func() bool { return r.done })
			}
			if r.Err != nil || r.Bytes < proto.BatchHeaderBytes {
				b.Fatalf("the read returned %d bytes: %v", r.Bytes, r.Err)
			}
			r.Offset = r.Next // before Release clears it
			r.Release()
		}
	}
}

func TestAMisreadHeaderOfALaterSegmentLosesNoMarker(t *testing.T) {
	x, _ := abortedLongAgo(t, tinySegments)
	x.reboot(true, x.removeIndexes)
	read := func() error {
		r := x.startRead(0, 1)
		x.until("the read", func() bool { return r.done })
		return r.Err
	}
	later := x.log.segments[1]
	x.store.indexes.drop(later)
	x.fixture.flip(later.path, 20)
	if err := read(); !errors.Is(err, ErrReadFailed) || len(x.log.CorruptRanges()) > 0 {
		t.Fatalf("the read returns %v and the corrupt ranges are %+v, want ErrReadFailed and none", err, x.log.CorruptRanges())
	}
	x.fixture.flip(later.path, 20)
	if err := read(); err != nil {
		t.Errorf("the read returns %v once the header reads correctly", err)
	}
}
