package segment

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// fork returns a running copy of a history that has been idle for a while.
func (h *journalHistory) fork() *journalHistory {
	c := &journalHistory{fixture: new(*h.fixture), name: h.name, logs: slices.Clone(h.logs), random: h.random}
	c.ops, c.clock = nil, new(*h.clock)
	c.restart()
	for range 3 {
		c.tick(2e9)
	}
	return c
}

// journalBusy reports whether the journal is being scrubbed or repaired.
func (r *fixture) journalBusy() bool {
	j := r.store.journal
	return len(r.store.scrubber.journal.left) > 0 ||
		slices.ContainsFunc(slices.Concat(j.live, j.preparer.queue), func(f *journalFile) bool { return f.faulty })
}

func (h *journalHistory) scrub() {
	h.store.Verify(h.logs[0].log)
	h.until("the scrub", func() bool { h.tick(2e8); return !h.journalBusy() })
}

func TestStartupSucceedsAfterTheScrubberHasFoundABadJournalSector(t *testing.T) {
	for _, history := range journalHistories(t) {
		history.fork().eachBlock(blockStep(7), func(name string, at, needed int64) {
			if at >= needed {
				return
			}
			h := history.fork()
			// The sector is bad until it is overwritten, which the mark shows.
			mark := bytes.Repeat([]byte{0xba}, block)
			h.patch(name, at, mark)
			sector := mem.Fault{Kind: core.DiskRead, Path: name, Start: at, End: at + block, Count: -1}
			h.fs.Inject(new(sector))
			h.scrub()
			h.fs.ClearFaults()
			if bytes.Equal(h.readAll(name)[at:at+block], mark) && !h.startDespite(sector) {
				t.Fatalf("%s: startup still needs the block at %d of %s", h.name, at, name)
			}
			h.kill(1)
			h.expectAcks(h.fixture, fmt.Sprintf("%s: the block at %d of %s was bad", h.name, at, name))
		})
	}
}

func TestTheScrubberRepairsACorruptJournal(t *testing.T) {
	for _, history := range journalHistories(t) {
		idle := history.fork()
		idle.eachBlock(blockStep(29), func(name string, at, _ int64) {
			if at >= idle.groupsEnd(name) {
				return
			}
			h := history.fork()
			h.patch(name, at, bytes.Repeat([]byte{0xba}, block))
			if h.scrub(); h.store.stats.ScrubFiles != 1 {
				t.Fatalf("%s: %d corrupt files are reported for the block at %d of %s", h.name, h.store.stats.ScrubFiles, at, name)
			}
			h.crash(1, dropAll)
			h.expectAcks(h.fixture, fmt.Sprintf("%s: the block at %d of %s was corrupt", h.name, at, name))
		})
	}
}

// Every file fails, so the journal also retires files that it has only just begun, and free ones.
func TestAPowerCutDuringAJournalRepairLosesNoAck(t *testing.T) {
	for _, history := range journalHistories(t) {
		h := history.fork()
		h.write(3)
		h.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "*.jnl", Count: -1})
		for turn := 0; turn < 60 || h.journalBusy(); turn++ {
			if turn < 60 {
				h.store.scrubber.requestJournal()
			}
			if h.random.IntN(8) == 0 {
				h.write(1)
			}
			h.clock.advance(2e8)
			h.store.Tick(h.clock.mono)
			h.store.Flush(h.clock.mono)
			h.expectAcks(h.branch(h.fs.Crash(uint64(turn), mem.CrashOptions{})), fmt.Sprintf("%s: turn %d", h.name, turn))
			h.reap()
		}
		if got := h.store.stats.JournalRecycles; got < 3 {
			t.Errorf("%s: only %d files were recycled", h.name, got)
		}
	}
}

// The checkpoint that frees a file names the first group of the next one, so no live file may be left without a group.
func TestTheJournalDoesNotLeaveAFileWithoutGroups(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 })
	owners, j := r.serve(16, 17), r.store.journal
	r.settle()
	r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "*" + format.LogExtension, Action: mem.FaultDelay, Delay: 500})
	for range 20 { // too much to copy, so recycling waits for the segment
		owners[0].append(1, 4000)
		r.until("the ack", func() bool { return owners[0].log.DurableOffset() == owners[0].log.EndOffset() })
	}
	for range 2 {
		j.retire(j.current)
		for range 5 {
			r.turn()
		}
	}
	if j.current.first != 0 || j.recycler.file == nil {
		t.Fatal("the journal is not in an empty file while it recycles another")
	}
	owners[1].append(1, 10)
	r.until("the recycling", func() bool { return r.store.stats.JournalRecycles > 0 })
	if got := r.branch(r.fs.Crash(1, dropAll)).open(17); got.batches != 1 {
		t.Error("the acked batch is lost")
	}
}

func TestScrubbingABusyJournalFindsNothing(t *testing.T) {
	h := newJournalHistory(t, "busy", 4, 6)
	h.store.options.ScrubNanos = 1
	for h.store.stats.JournalRecycles < 6 {
		h.logs[1].append(1, 1+h.random.IntN(3*block))
		h.store.Flush(h.clock.mono)
		h.clock.advance(2e7)
		h.store.Tick(h.clock.mono) // a group is in flight
		h.settle()
		if slices.ContainsFunc(h.store.journal.live, func(f *journalFile) bool { return f.faulty }) {
			t.Fatal("an intact file was retired")
		}
	}
	if s := h.store.stats; s.ScrubPasses < 3 || s.ScrubFiles > 0 {
		t.Errorf("%d passes found %d corrupt files", s.ScrubPasses, s.ScrubFiles)
	}
}

func TestEveryPassScrubsTheJournal(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	for pass := range uint64(2) {
		r.patch(r.store.journal.current.path, format.FileHeaderBytes, []byte("damage"))
		r.tick(scrubNanosDefault)
		r.until("the pass", func() bool { r.tick(2e8); return r.store.stats.ScrubPasses > pass && !r.journalBusy() })
		if got := r.store.stats.ScrubFiles; got != pass+1 {
			t.Fatalf("%d passes found %d corrupt files", pass+1, got)
		}
	}
}

// A copied journal's files end at their last group until they are reused.
func TestScrubbingACopiedJournalFindsNothing(t *testing.T) {
	h := newJournalHistory(t, "copied", 12, 9)
	h.store.journal.pinned = true
	for len(h.store.journal.live) < 5 {
		h.logs[0].append(1, 3*block)
		h.settle()
	}
	h.logs = h.logs[:1]
	h.options.dataDir.Shards, h.options.shard = 2, core.ShardOf(16, 2)
	h.restart()
	j := h.store.journal
	j.pinned = true
	if first := j.live[0]; int64(len(h.readAll(first.path))) != first.end {
		t.Fatalf("%s does not end at its last group", first.path)
	}
	h.store.Verify(h.logs[0].log)
	h.until("the scrub", func() bool { h.tick(2e8); return len(h.store.scrubber.journal.left) == 0 })
	if h.journalBusy() {
		t.Error("an intact file was retired")
	}
}
