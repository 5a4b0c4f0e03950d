package segment

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// eachFailure calls run with a fault for every series of up to three operations on the files of a pattern.
func eachFailure(t *testing.T, pattern string, run func(fault *mem.Fault)) {
	t.Helper()
	for _, kind := range []core.DiskOpKind{core.DiskOpen, core.DiskRead} {
		for count := 1; count <= 3; count++ {
			for skip := 0; ; skip++ {
				fault := &mem.Fault{Kind: kind, Path: pattern, Skip: skip, Count: count}
				if run(fault); fault.Hits() == 0 && skip == 0 {
					t.Fatalf("no %s of %s has failed", kind, pattern)
				} else if fault.Hits() == 0 {
					break
				}
			}
		}
	}
}

func TestFailedReadsDoNotDiscardTheClocksHistory(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)
	r.stop()
	stopped := r.clock.wall
	r.clock.wall += int64(decade)
	eachFailure(t, format.ClockPath+"*", func(fault *mem.Fault) {
		c := *r
		c.ops, c.fs = nil, r.fs.Kill(1)
		c.fs.Inject(fault)
		if err := c.tryStart(); err == nil && c.store.age(stopped) >= int64(core.Day) {
			t.Fatalf("after %d failures, a wrong clock has aged the data", fault.Hits())
		}
	})
}

// A change of the shard count was interrupted after it had written the copy of meta/layout. Startup may use
// either layout, but must keep the journal of the one that meta/layout names afterward.
func TestFailedReadsOfTheLayoutKeepItsJournal(t *testing.T) {
	for _, shards := range []int{1, 2} {
		r := newFixture(t, nil)
		r.serve(16)[0].append(1, 10)
		r.settle()
		r.fs = r.fs.Kill(1)
		r.fs.Inject(&mem.Fault{Kind: core.DiskRename, Path: format.LayoutPath + format.TempSuffix})
		if _, err := datadir.Open(r.fs, smallDir(2)); err == nil {
			t.Fatal("the change was not interrupted")
		}
		r.options.dataDir.Shards, r.options.shard = shards, core.ShardOf(16, shards)
		eachFailure(t, format.LayoutPath+"*", func(fault *mem.Fault) {
			c := *r
			c.ops, c.fs = nil, r.fs.Kill(1)
			c.fs.Inject(fault)
			_ = c.tryStart() // it may fail
			if c.kill(1); c.open(16).log.EndOffset() != 1 {
				t.Fatalf("the record is lost after %+v", fault)
			}
		})
	}
}

func TestFailedReadsDoNotForgetCorruptOffsets(t *testing.T) {
	for _, shards := range []int{1, 2} {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		o.append(5, 10)
		r.settle()
		r.store.recordCorruption(o.log, CorruptRange{Start: 1, Next: 2, Cause: format.ErrFramePayload}, msgCorruptSegment)
		r.tick(corruptionSaveNanos)
		r.options.dataDir.Shards, r.options.shard = shards, core.ShardOf(16, shards)
		r.options.store.ScrubBytesPerSecond = 1 // no scrub replaces the list
		eachFailure(t, "meta/corrupt-*", func(fault *mem.Fault) {
			c := *r
			c.ops, c.fs = nil, r.fs.Kill(1)
			c.fs.Inject(fault)
			if c.tryStart() != nil {
				c.kill(1)
			}
			l := c.open(16).log
			c.store.Start()
			for range 4 {
				c.tick(corruptionSaveNanos)
			}
			if got := l.ListedCorruption(); len(got) != 1 {
				t.Fatalf("%d shards: the corrupt ranges are %v after %+v", shards, got, fault)
			}
		})
	}
}

func TestAnUnreadableFileIsNotCalledCorrupt(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.StateBytes = 64 << 10 })
	o := r.serve(16)[0]
	o.append(1, 100<<10)
	r.settle()
	r.tick(1e9)
	r.stop()
	for _, pattern := range []string{"*" + format.StateExtension, format.LayoutPath, format.IdentityPath} {
		eachFailure(t, pattern, func(fault *mem.Fault) {
			var said bytes.Buffer
			c := *r
			c.ops, c.fs = nil, r.fs.Kill(1)
			c.options.said = slog.New(slog.NewTextHandler(&said, nil))
			c.options.dataDir.Log = c.options.said
			c.fs.Inject(fault)
			if c.tryStart() == nil {
				c.open(16)
				c.store.Start()
				c.until("a scrub", func() bool { c.tick(1e9); return c.store.stats.ScrubPasses > 0 })
			}
			if text := said.String(); strings.Contains(text, "corrupt") || strings.Contains(text, "damaged") {
				t.Fatalf("after %+v, the log says: %s", fault, text)
			}
		})
	}
}
