package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// dueForWriteback returns logs that have segments, and a megabyte each that is only in the journal.
func dueForWriteback(t *testing.T, ids ...core.PartitionID) (*fixture, []*storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.FlushBytes, o.dataDir.JournalFileBytes, o.dataDir.JournalBytes = 16<<20, 64<<20, 256<<20
	})
	owners := r.serve(ids...)
	for _, o := range owners {
		o.append(1, 10)
		r.store.logs.requestFlush(o.log, o.log.index)
		for range 20 {
			r.settle()
			o.append(1, 50<<10)
		}
	}
	r.settle()
	for _, o := range owners {
		r.store.logs.requestFlush(o.log, o.log.index)
	}
	return r, owners
}

// Logs that are due for writeback at the same time take turns, and a batch with a waiting producer
// goes ahead of them, even if its log's writeback is already in the queue.
func TestBackgroundWritesTakeTurns(t *testing.T) {
	for _, late := range []int{2, 5} {
		r, owners := dueForWriteback(t, 2, 3, 4, 5, 6, 7)
		r.clock.advance(2e9)
		r.store.ports.Scheduler.Protect(r.clock.mono, 0)
		if r.store.Flush(r.clock.mono); owners[2].log.writing.writer == nil || owners[3].log.writing.writer != nil {
			t.Fatal("want one log at the disk, one in line, one in the queue, and the others waiting")
		}
		l := owners[late].log
		owners[late].append(1, 100<<10)
		r.until("the large batch's ack", func() bool { return l.durable == l.end })
		if first := owners[0].log; first.sealed.Index == first.index {
			t.Errorf("a large batch of log %d waited for another log's writeback", late)
		}
		r.settle()
		for i, o := range owners {
			if o.log.sealed.Index < o.log.index {
				t.Errorf("log %d never had its turn", i)
			}
		}
	}
}

func TestAckDoesNotWaitForWriteback(t *testing.T) {
	r, owners := dueForWriteback(t, 2)
	o := owners[0]
	r.settle()
	slow := r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*", Action: mem.FaultDelay, Delay: 1e6})
	o.append(1, 10)
	r.store.Flush(r.clock.mono)
	o.append(1, 10) // waits for the journal
	r.store.logs.requestFlush(o.log, o.log.index-1)
	r.until("the ack", func() bool { return o.log.durable == o.log.end && slow.Hits() > 0 })
}

// A log that is written continuously is still synced, in small increments, whenever it reaches any
// of its flush limits.
func TestBusyWriterSyncs(t *testing.T) {
	for name, c := range map[string]struct {
		options LogOptions
		most    int64
	}{
		"flush.bytes": {LogOptions{FlushBytes: 256 << 10, FlushNanos: 3600e9}, 1 << 20},
		"flush.ms":    {LogOptions{FlushBytes: 1 << 30, FlushNanos: 2e6}, 1 << 20},
		"spread":      {LogOptions{FlushBytes: 1 << 30, FlushNanos: 3600e9}, earlySyncBytes + 1<<20},
	} {
		c.options.Durability = core.DurabilityBatch
		r := newFixture(t, func(o *storeFixtureOptions) { o.log = c.options })
		o := r.serve(1)[0]
		o.append(1, 100<<10)
		r.settle()
		for range 60 {
			o.append(1, 100<<10)
			r.clock.advance(1e6)
			r.store.Tick(r.clock.mono)
			r.store.Flush(r.clock.mono)
			for r.driver.Pending() > 0 {
				r.reap()
			}
			if o.log.unsynced > c.most {
				t.Fatalf("%s: %d bytes wait for a sync", name, o.log.unsynced)
			}
		}
	}
}
