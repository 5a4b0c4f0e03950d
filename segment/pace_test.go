package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Logs that are due for a background flush at the same time take turns, and a batch with a waiting
// producer goes ahead of them.
func TestBackgroundWritesTakeTurns(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(1, 2, 3, 4, 5, 6)
	for _, o := range owners {
		o.append(1, 20<<10)
	}
	r.settle()
	for _, o := range owners {
		r.store.logs.requestFlush(o.log, o.log.index)
	}
	writing := func() (n int) {
		r.store.Flush(r.clock.mono)
		for _, o := range owners {
			if o.log.writing.writer != nil {
				n++
			}
		}
		return n
	}
	if n := writing(); n != pacedMax {
		t.Fatalf("%d logs write at once, want %d", n, pacedMax)
	}
	owners[5].append(1, 100<<10)
	if n := writing(); n != pacedMax+1 {
		t.Fatalf("%d logs write with a large batch, want %d", n, pacedMax+1)
	}
	r.settle()
	for i, o := range owners {
		if o.log.sealed.NextOffset == 0 {
			t.Errorf("log %d never had its turn", i)
		}
	}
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
