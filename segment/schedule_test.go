package segment

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// useDisk makes an idle store submit its operations to another disk.
func (r *fixture) useDisk(disk core.Disk) {
	r.store.watched.Disk = disk
	r.store.queue = r.store.ports.Scheduler.NewQueue(r.store.watched)
}

// slowFixture returns a store on a disk that moves 200 MB per second.
func slowFixture(t *testing.T, delayMax time.Duration, journalFileBytes int64) (*fixture, *mem.Device) {
	device := &mem.Device{Bandwidth: 200e6, Latency: 30e3, SyncLatency: 50e3}
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.delayMax, o.store.CacheBytes = delayMax, 8<<20
		o.dataDir.JournalFileBytes, o.dataDir.JournalBytes = journalFileBytes, 4*journalFileBytes
	})
	r.options.driver = mem.DriverOptions{Clock: r.clock, Device: device}
	r.start()
	return r, device
}

// runFor runs turns of 20 µs, and calls load before each.
func (r *fixture) runFor(d time.Duration, load func()) {
	for end := r.clock.mono + int64(d); r.clock.mono < end; r.clock.advance(20e3) {
		load()
		r.turn()
	}
}

// smallLatency returns the median latency of a small producer during 150 ms of another load.
func (r *fixture) smallLatency(small *storeFixtureOwner, load func()) time.Duration {
	var latencies []int64
	sentAt := int64(0)
	r.runFor(150*time.Millisecond, func() {
		load()
		if small.log.durable == small.log.end {
			if sentAt != 0 {
				latencies = append(latencies, r.clock.mono-sentAt)
			}
			sentAt = r.clock.mono
			small.append(1, 256)
		}
	})
	slices.Sort(latencies)
	return time.Duration(latencies[len(latencies)/2])
}

// bulkWriter keeps a batch of 256 KiB in flight on each log.
func bulkWriter(t *testing.T, logs []*storeFixtureOwner) func() {
	batch := valueBatch(make([]byte, 256<<10))
	return func() {
		for _, o := range logs {
			if o.log.durable < o.log.end {
				continue
			}
			if err := o.tryAppendBatch(batch, 1, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// coldReader fills the logs beyond the cache, and then keeps reading the start of each.
func coldReader(t *testing.T, r *fixture, logs []*storeFixtureOwner) func() {
	r.runFor(100*time.Millisecond, bulkWriter(t, logs))
	reads := make([]fixtureRead, len(logs))
	return func() {
		for i := range reads {
			if read := &reads[i]; read.Log == nil || read.done {
				read.Release()
				*read = fixtureRead{Read: Read{Log: logs[i].log, Limit: 1, BytesMax: 1 << 20, Owner: read}}
				if r.store.Read(&read.Read) {
					t.Fatalf("the read did not go to the disk: %v", read.Err)
				}
			}
		}
	}
}

func TestBulkIODoesNotDecideASmallProducersLatency(t *testing.T) {
	for _, c := range []struct {
		name             string
		journalFileBytes int64
		start            func(*fixture, []*storeFixtureOwner) func()
	}{
		{"segment writes", 1 << 20, func(_ *fixture, logs []*storeFixtureOwner) func() { return bulkWriter(t, logs) }},
		{"cold reads", 1 << 20, func(r *fixture, logs []*storeFixtureOwner) func() { return coldReader(t, r, logs) }},
		{"zeroing the journal", 16 << 20, func(*fixture, []*storeFixtureOwner) func() { return func() {} }},
	} {
		measure := func(delayMax time.Duration) (time.Duration, int64) {
			r, device := slowFixture(t, delayMax, c.journalFileBytes)
			logs := r.serve(2, 3, 4, 5, 6)
			load := c.start(r, logs[1:])
			before := device.BytesRead + device.BytesWritten
			return r.smallLatency(logs[0], load), device.BytesRead + device.BytesWritten - before
		}
		freeLatency, freeBytes := measure(core.DurationUnlimited)
		latency, bytes := measure(400 * time.Microsecond)
		if latency > time.Millisecond || freeLatency < 3*time.Millisecond || bytes < freeBytes/10*7 {
			t.Errorf("%s: p50 %v and %d bytes moved, unscheduled %v and %d; want at most 1ms with 70%% of the bytes, and unscheduled at least 3ms",
				c.name, latency, bytes, freeLatency, freeBytes)
		}
	}
}

func TestBulkWriterAloneIsNotLimited(t *testing.T) {
	writes := func(delayMax time.Duration) int64 {
		r, device := slowFixture(t, delayMax, 1<<20)
		r.runFor(50*time.Millisecond, bulkWriter(t, r.serve(2, 3, 4, 5)))
		return device.Writes
	}
	if got, want := writes(400*time.Microsecond), writes(core.DurationUnlimited); got != want {
		t.Errorf("the disk saw %d writes, want %d as without scheduling", got, want)
	}
}

// journalView lets the fixture's only file system serve as an empty journal directory too.
type journalView struct{ core.FS }

func (journalView) List(string) ([]core.DirEntry, error) { return nil, nil }

func TestJournalDirectoryTurnsSchedulingOff(t *testing.T) {
	writes := func(delayMax time.Duration) int64 {
		r, device := slowFixture(t, delayMax, 16<<20)
		r.fs = mem.New()
		r.options.dataDir.JournalDir, r.options.dataDir.Path = "/journal", "/data"
		r.options.dataDir.OpenJournalDir = func(string) (core.FS, error) { return journalView{r.fs}, nil }
		r.start()
		logs := r.serve(2, 3, 4)
		r.smallLatency(logs[0], bulkWriter(t, logs[1:]))
		return device.Writes
	}
	if got, want := writes(400*time.Microsecond), writes(core.DurationUnlimited); got != want {
		t.Errorf("the disk saw %d writes, want %d as without scheduling", got, want)
	}
}

func TestJournalDirectoryOnTheSameDriveIsProtected(t *testing.T) {
	r, _ := slowFixture(t, 400*time.Microsecond, 16<<20)
	r.fs, r.options.store.JournalSharesDrive = mem.New(), true
	r.options.dataDir.JournalDir, r.options.dataDir.Path = "/journal", "/data"
	r.options.dataDir.OpenJournalDir = func(string) (core.FS, error) { return journalView{r.fs}, nil }
	r.start()
	logs := r.serve(2, 3, 4)
	if p50 := r.smallLatency(logs[0], bulkWriter(t, logs[1:])); p50 > time.Millisecond {
		t.Errorf("the small producer's p50 is %v, want at most 1ms", p50)
	}
}

func TestShutdownDoesNotWaitForTheWindow(t *testing.T) {
	r, device := slowFixture(t, 400*time.Microsecond, 1<<20)
	write := bulkWriter(t, r.serve(2, 3, 4, 5))
	r.runFor(50*time.Millisecond, write)
	r.runFor(50*time.Millisecond, func() {})
	r.store.ports.Scheduler.Protect(r.clock.mono, background.Producers)
	before := device.BytesWritten
	write()
	r.turn()
	if got := device.BytesWritten - before; got >= 256<<10 {
		t.Fatalf("%d bytes reached the disk, want only a piece of the first batch", got)
	}
	r.store.Stop()
	r.turn()
	if got := device.BytesWritten - before; got < 3*256<<10 {
		t.Errorf("%d bytes reached the disk after Stop, want the three batches that were waiting", got)
	}
}

func TestReaderOfAnotherPartitionDoesNotMakeABulkWriterFillTheCache(t *testing.T) {
	r := newFixture(t, nil)
	logs := r.serve(1, 2)
	logs[0].append(1, 256)
	r.settle()
	logs[0].check(0)
	batch, writer := valueBatch(make([]byte, 1<<20)), logs[1]
	fill := func(mebibytes int) int64 {
		for range mebibytes {
			if err := writer.tryAppendBatch(batch, 1, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			writer.history = nil
			r.settle()
		}
		return r.store.Stats().CacheBytes
	}
	if got := fill(72); got > idleCacheBytes+2<<20 {
		t.Fatalf("the cache holds %d bytes without a reader, want about %d", got, idleCacheBytes)
	}
	if _, err := writer.read(71, 72, 2<<20); err != nil {
		t.Fatal(err)
	}
	if got := fill(8); got < idleCacheBytes+6<<20 {
		t.Errorf("the cache holds %d bytes with a reader, want it to grow beyond %d", got, idleCacheBytes)
	}
}
