package replica

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// slowFS runs a function during each open and each read.
type slowFS struct {
	core.FS
	wait func()
}

func (s slowFS) OpenRead(string) (core.File, error) {
	s.wait()
	return slowFile{wait: s.wait}, nil
}

type slowFile struct {
	core.File
	wait func()
}

func (f slowFile) ReadAt(p []byte, _ int64) (int, error) {
	f.wait()
	return len(p), nil
}

// A fetch from an old segment waits for a worker to read its index, so the shard itself has no operation pending.
func TestAWorkersHungReadIsAStall(t *testing.T) {
	for _, c := range []struct {
		class           background.Class
		seconds, stalls int
	}{{background.Read, 9, 0}, {background.Read, 12, 3}, {background.Scrubbing, 60, 0}} {
		clock, fs := &stored{}, mem.New()
		scheduler := background.NewScheduler(core.DurationUnlimited, clock, nil)
		dir, err := datadir.Open(fs, datadir.Options{Shards: 1, JournalFileBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		store, err := segment.OpenStore(dir, 0, segment.Ports{Disk: fs.Driver(mem.DriverOptions{}), FS: fs,
			Clock: clock, Slabs: core.HeapSlabs{}, Replicas: Standalone{}, Scheduler: scheduler}, segment.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var stall OperationStall
		stalls := 0
		wait := func() {
			for range c.seconds {
				clock.now += int64(time.Second)
				_, _ = scheduler.AwaitedFiles(slowFS{wait: func() {}}, background.Read).OpenRead("another worker's")
				if kind, began := stall.Tick(store, clock.now); began && kind == core.DiskRead {
					stalls++
				}
			}
		}
		file, _ := scheduler.AwaitedFiles(slowFS{wait: wait}, c.class).OpenRead("index")
		for range 2 {
			_, _ = file.ReadAt(make([]byte, 1), 0)
		}
		if wait(); stalls != c.stalls || stall.Stalled() {
			t.Errorf("three operations of %d s for %v caused %d stalls, want %d; still stalled: %t",
				c.seconds, c.class, stalls, c.stalls, stall.Stalled())
		}
	}
}
