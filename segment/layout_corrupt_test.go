package segment

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Changing the shard count must not hide corruption in a journal. The corruption is still reported,
// acked records after it keep their offsets, and startup succeeds. The change writes a new journal
// that is well formed even if frames were lost, so recovery must not conclude from it that nothing
// is missing.
func TestShardChangeKeepsCorruption(t *testing.T) {
	// Corrupt a frame's payload and its header, by too many bits for the checksum to repair.
	for _, at := range []int64{format.FrameHeaderBytes + 200, 40} {
		for _, starts := range [][]int{{2, 1, 2}, {1, 2, 2, 1}} {
			t.Run(fmt.Sprint(at, starts), func(t *testing.T) { moveCorruption(t, at, starts) })
		}
	}
}

func moveCorruption(t *testing.T, at int64, starts []int) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for range 20 {
		o.append(2, 300)
		r.settle()
	}
	end, history := o.log.DurableOffset(), o.history
	found, err := replay.Read(r.dataDir.Journal(0), 0, r.store.log)
	if err != nil {
		t.Fatal(err)
	}
	var corrupted replay.Frame
	for _, f := range found.Partitions[16].Frames {
		if f.Kind == format.FrameData && f.Synced && f.Next() < end-4 {
			corrupted = f
		}
	}
	r.patch(format.JournalPath(r.dataDir.Layout(), 0, corrupted.File), corrupted.Position+at,
		[]byte{0xA5, 0x5A, 0xC3, 0x3C, 0x99, 0x66, 0xF0, 0x0F})
	for i, shards := range starts {
		r.kill(uint64(i))
		r.options.dataDir.Shards, r.options.shard = shards, core.ShardOf(16, shards)
		if err := r.tryStart(); err != nil {
			t.Fatalf("start %d with %d shards: %v", i, shards, err)
		}
		if o, err = r.tryOpen(16); err != nil {
			t.Fatalf("start %d with %d shards: %v", i, shards, err)
		}
		r.store.Start()
		r.settle()
		if got := o.log.EndOffset(); got < end {
			t.Fatalf("start %d with %d shards: the log ends at %d, %d was acknowledged", i, shards,
				got, end)
		}
		corruption := o.log.CorruptRanges()
		if len(corruption) != 1 || corruption[0].Start != corrupted.Base || corruption[0].Next != corrupted.Next() {
			t.Fatalf("start %d with %d shards: damage %v, hurt is [%d, %d)", i, shards, corruption,
				corrupted.Base, corrupted.Next())
		}
		o.history = history
		o.check(corrupted.Next())
	}
}

// The corrupt write may have had a replica's promise, or entries that it has acknowledged.
func TestACopyOfACorruptJournalLeavesItsReplicasSuspect(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*datadir.Options)
		layout uint32
	}{
		"more shards":      {func(o *datadir.Options) { o.Shards = 2 }, 2},
		"a larger journal": {func(o *datadir.Options) { o.JournalBytes *= 2 }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, nil)
			r.lead(1)
			r.write(3, 10)
			r.commitAll()
			for range 5 {
				r.filler.append(1, 300)
				r.settle()
			}
			found, err := replay.Read(r.dataDir.Journal(0), 0, r.store.log)
			if err != nil {
				t.Fatal(err)
			}
			frames := found.Partitions[fillerID].Frames
			f := frames[len(frames)-3]
			r.patch(format.JournalPath(r.dataDir.Layout(), 0, f.File), f.Position+40,
				[]byte{0xA5, 0x5A, 0xC3, 0x3C, 0x99, 0x66, 0xF0, 0x0F})
			r.kill(1)

			c.change(&r.options.dataDir)
			r.options.shard = core.ShardOf(replicaID, r.options.dataDir.Shards)
			r.start()
			l, err := r.store.OpenLog(fixtureIdentity(replicaID), r.logOptions(), r)
			if err != nil {
				t.Fatal(err)
			}
			if !l.Suspect() || r.dataDir.Layout() != c.layout {
				t.Errorf("suspect is %t in layout %d, want a suspect replica in layout %d", l.Suspect(), r.dataDir.Layout(), c.layout)
			}
		})
	}
}
