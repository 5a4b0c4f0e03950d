package segment

import (
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// The log moves there and back, so that startup must decide both for and against the lower shard.
func TestAMoveSurvivesACrashAfterEachDiskOperation(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		inBothJournals := 0
		n.afterTurn = func() {
			if len(n.journals()) == 2 {
				inBothJournals++
			}
			for _, fs := range n.crashes() {
				c := n.restartOn(fs)
				c.write(1, 100)
				c.powerCut()
			}
		}
		for _, shard := range []int{1, 0} {
			n.moveTo(shard, nil)
			n.check()
			n.write(2, 100)
			n.promise()
			if c := n.powerCut(); c.at != shard {
				t.Fatalf("the log is on shard %d after a restart, want %d", c.at, shard)
			}
		}
		if inBothJournals < 2 {
			t.Errorf("%d crashes found the log in both journals, want one in each move", inBothJournals)
		}
	})
}

func TestAMoveSurvivesRecyclingBetweenItsSteps(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		for _, shard := range []int{1, 0} {
			n.moveTo(shard, func(string) {
				n.recycle()
				n.powerCut()
			})
			n.write(1, 100)
			n.promise()
		}
	})
}

// The old journal still has the log's frames from before the first move, and the release after them.
func TestALogThatHasMovedBackSurvivesTheRecyclingOfEachFile(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		for _, shard := range []int{1, 0, 1, 0} {
			n.moveTo(shard, nil)
			n.write(1, 100)
			n.promise()
		}
		for range 5 {
			for _, r := range n.shards {
				r.recycle(1)
				n.powerCut()
			}
		}
	})
}

func TestAnIdleLogSurvivesACleanShutdownAfterEachStepOfAMove(t *testing.T) {
	for _, last := range moveSteps {
		t.Run(last, func(t *testing.T) {
			forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
				n.moveUpTo(1, last)
				for _, r := range n.shards {
					r.stop()
				}
				n.powerCut()
			})
		})
	}
}

func TestALogThatIsDroppedAfterAMoveStaysDropped(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		n.moveTo(1, nil)
		n.write(1, 100)
		dropped := false
		n.owner().store.DropLog(n.owner().log, func() { dropped = true })
		n.until("the drop", func() bool { return dropped })
		n.idle()
		if got := n.journals(); slices.Contains(got, 0) {
			t.Errorf("the journals of the shards %v have the partition, want the old one to have released it", got)
		}
		if n.replicated { // it may be created again with the same ID
			c := n.on(n.fs.Crash(1, dropAll))
			if c.must(c.boot()); c.owner().log.LastIndex() != 0 || len(c.owner().log.CorruptRanges()) > 0 {
				t.Errorf("the log came back with %d entries, want an empty one", c.owner().log.LastIndex())
			}
		}
		n.recycle()
		c := n.on(n.fs.Crash(1, dropAll))
		c.openStores()
		for i, r := range c.shards {
			if r.store.Exists(fixtureIdentity(movingID)) {
				t.Errorf("shard %d still finds data of the partition", i)
			}
		}
	})
}

func TestTheOldStoreDoesNotKeepAMovedLogInMemory(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		n.moveTo(1, nil)
		n.idle()
		old, moved := n.shards[0].store, weak.Make(n.owner().log)
		n.must(n.owner().driver.Close())
		n.shards = nil
		if runtime.GC(); moved.Value() != nil {
			t.Error("the log is still in memory without its new store")
		}
		runtime.KeepAlive(old)
	})
}

// The journals are allocated in advance, so a move that has begun needs no space.
func TestAMoveFinishesOnAFullDisk(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		n.moveTo(1, func(string) {
			n.fs.SetCapacity(core.DiskAlignment)
			n.idle()
			full := n.fs.Crash(1, dropAll)
			full.SetCapacity(core.DiskAlignment)
			n.restartOn(full)
		})
		n.check()
		if r := n.owner(); r.store.CanMove(r.log) {
			t.Error("another move may begin on the full disk")
		}
	})
}

func TestALogDoesNotSettleUntilItsSegmentHasRoom(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		r := n.owner()
		fault := n.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: r.log.id.dir() + "/*", Count: -1, Err: core.ErrDiskFull})
		for range 100 {
			if r.turn(); r.store.Settle(r.log) {
				t.Fatal("the log has settled, although its last records are only in the journal")
			}
		}
		if fault.Hits() == 0 {
			t.Fatal("no write has failed")
		}
		n.powerCut()
		n.fs.ClearFaults()
		n.idle()
		n.moveTo(1, nil)
		n.powerCut()
	})
}

func TestTheJournalsCanBeReplacedAfterEachStepOfAMove(t *testing.T) {
	for name, change := range map[string]func(*movingNode){
		"one shard":           func(c *movingNode) { c.options.dataDir.Shards = 1 },
		"three shards":        func(c *movingNode) { c.options.dataDir.Shards = 3 },
		"a journal directory": func(c *movingNode) { c.options.dataDir.JournalDir, c.options.dataDir.Path = "/journal", "/data" },
	} {
		t.Run(name, func(t *testing.T) {
			forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
				for _, shard := range []int{1, 0} {
					n.moveTo(shard, func(string) {
						c := n.on(n.fs.Crash(1, dropAll))
						change(c)
						c.must(c.boot())
						c.check()
						c.write(1, 100)
						c.powerCut()
					})
					n.write(1, 100)
					n.promise()
				}
			})
		})
	}
}

func TestOfflineToolsFindALogAfterEachStepOfAMove(t *testing.T) {
	forEachKindOfLog(t, func(t *testing.T, n *movingNode) {
		inspectDisk := func(step string) {
			fs := n.fs.Crash(1, dropAll)
			(&fixture{t: t, fs: fs}).verify()
			var got, want []core.Offset
			summary, err := inspect.Export(fs, fs, inspect.ExportOptions{Partition: movingID, From: n.want.start},
				func(b proto.Batch) error {
					got = append(got, core.Offset(b.BaseOffset()))
					return b.ValidateCRC()
				})
			for _, b := range n.want.batches[n.want.start:] {
				want = append(want, b.base)
			}
			if err != nil || len(summary.Problems) > 0 || !slices.Equal(got, want) {
				t.Fatalf("after the %s, the export has the offsets %v, the problems %q and the error %v, want %v", step, got,
					summary.Problems, err, want)
			}
		}
		for _, shard := range []int{1, 0} {
			n.moveTo(shard, inspectDisk)
			n.write(2, 100)
			inspectDisk("next write")
		}
	})
}
