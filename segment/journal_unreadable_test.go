package segment

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

const block = core.DiskAlignment

// journalHistory is a store after a generated workload. Its logs have acked everything.
type journalHistory struct {
	*fixture
	name   string
	logs   []*storeFixtureOwner
	random *rand.Rand
}

// newJournalHistory starts a history. With three files, the journal has one live file most of the time. With four, it has two.
func newJournalHistory(t *testing.T, name string, files int64, seed uint64) *journalHistory {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.dataDir.JournalBytes = files * o.dataDir.JournalFileBytes
		o.store.ScrubNanos = -1
	})
	return &journalHistory{fixture: r, name: name, logs: r.serve(16, 17, 18), random: rand.New(rand.NewPCG(seed, 1))}
}

// write commits groups of one to four blocks. The first log gets few of them, so recycling copies its frames.
func (h *journalHistory) write(groups int) {
	for range groups {
		if h.random.IntN(50) == 0 {
			h.logs[0].append(1, 100)
		}
		h.logs[1+h.random.IntN(2)].append(1, 1+h.random.IntN(3*block))
		h.settle()
	}
}

// wrap writes until the journal is back in its first file.
func (h *journalHistory) wrap() {
	j := h.store.journal
	first := j.current
	for left := false; !left || j.current != first; left = left || j.current != first {
		h.write(1)
	}
}

// restart continues the history after the process has ended.
func (h *journalHistory) restart() {
	h.kill(1)
	for i, before := range h.logs {
		h.logs[i] = h.open(before.id)
		h.logs[i].history = before.history
	}
	h.store.Start()
	h.settle()
}

func journalHistories(t *testing.T) []*journalHistory {
	young := newJournalHistory(t, "young", 3, 1)
	young.write(8)
	wrapped := newJournalHistory(t, "wrapped", 4, 2)
	wrapped.wrap()
	wrapped.write(4)
	restarted := newJournalHistory(t, "restarted", 3, 3)
	restarted.wrap()
	restarted.restart()
	restarted.write(3)
	restarted.stop()
	return []*journalHistory{young, wrapped, restarted}
}

// groupBounds returns the positions of a journal file's groups, and then the end of the last one. They are derived
// from the file's bytes.
func (h *journalHistory) groupBounds(name string) (bounds []int64) {
	b := h.readAll(name)
	header, err := format.ParseFileHeader(b)
	if err != nil {
		h.t.Fatal(err)
	}
	at := int64(format.FileHeaderBytes)
	for {
		bounds = append(bounds, at)
		g, _, err := format.ParseGroup(b[at:])
		if err != nil || g.Salt != header.Salt {
			return bounds
		}
		at += format.AlignUp(format.GroupHeaderBytes + int64(g.Bytes))
	}
}

func (h *journalHistory) groupsEnd(name string) int64 { return slices.Max(h.groupBounds(name)) }

// neededBytes returns how much of a journal file startup may insist on reading: its header, its groups, room for the
// largest group, and the next block.
func (h *journalHistory) neededBytes(name string) int64 {
	return h.groupsEnd(name) + h.store.journal.groupBytesMax() + block
}

// startDespite starts a copy of the store while reads fail, and reports whether it has started. Whatever the
// outcome, every acked batch must be there once the disk works again.
func (h *journalHistory) startDespite(fault mem.Fault) (started bool) {
	h.t.Helper()
	when := fmt.Sprintf("%s: %d failed reads of [%d, %d) in %s", h.name, fault.Count, fault.Start, fault.End, fault.Path)
	c := *h.fixture
	c.ops, c.fs = nil, h.fs.Kill(1)
	fault.Kind = core.DiskRead
	c.fs.Inject(&fault)
	err := c.tryStart()
	if err != nil && !errors.Is(err, format.ErrUnreadable) || fault.Hits() == 0 {
		h.t.Fatalf("%s: startup returned %v after %d failures", when, err, fault.Hits())
	}
	if err == nil && fault.Count < 0 {
		h.expectAcks(&c, when)
	}
	c.kill(1)
	h.expectAcks(&c, when+", and a restart")
	return err == nil
}

// expectAcks opens the logs in a copy of the store, and compares them with the history.
func (h *journalHistory) expectAcks(c *fixture, when string) {
	h.t.Helper()
	for _, want := range h.logs {
		got, err := c.tryOpen(want.id)
		if err != nil {
			h.t.Fatalf("%s: %v", when, err)
		}
		if got.sum != want.sum || len(got.log.CorruptRanges()) > 0 || c.store.stats.JournalCorruptions > 0 {
			h.t.Fatalf("%s: log %d has %d of %d acked batches, corrupt ranges %v, and %d corrupt groups", when, want.id,
				got.batches, want.batches, got.log.CorruptRanges(), c.store.stats.JournalCorruptions)
		}
	}
}

// eachBlock calls visit for the blocks of the journal. With step > 1, it skips some that are far from the start
// of their file, from the end of its groups and from the end of its needed part.
func (h *journalHistory) eachBlock(step int64, visit func(name string, at, needed int64)) {
	for _, listed := range h.dataDir.Journal(0).Listed {
		name := format.JournalPath(h.dataDir.Layout(), 0, listed.Number)
		end, needed := h.groupsEnd(name), h.neededBytes(name)
		for at := int64(0); at < listed.Bytes; at += block {
			near := func(limit int64) bool { return limit-2*block <= at && at < limit+2*block }
			if at < 3*block || near(end) || near(needed) || at/block%step == 0 {
				visit(name, at, needed)
			}
		}
	}
}

func blockStep(step int64) int64 {
	if testing.Short() {
		return 101
	}
	return step
}

func TestStartupNeedsOnlyTheJournalsUsedBlocks(t *testing.T) {
	for _, h := range journalHistories(t) {
		h.eachBlock(blockStep(1), func(name string, at, needed int64) {
			if !h.startDespite(mem.Fault{Path: name, Start: at, End: at + block, Count: -1}) && at >= needed {
				t.Fatalf("%s: startup fails for the free block at %d of %s", h.name, at, name)
			}
		})
	}
}

func TestRunsOfUnreadableJournalBlocksLoseNoAck(t *testing.T) {
	for _, h := range journalHistories(t) {
		h.eachBlock(blockStep(29), func(name string, at, needed int64) {
			for _, blocks := range []int64{2 + h.random.Int64N(4), 40, 200} { // the longest run hides all of a file's new groups
				for _, count := range []int{-1, 2 + h.random.IntN(int(blocks)+2)} {
					if !h.startDespite(mem.Fault{Path: name, Start: at, End: at + blocks*block, Count: count}) && at >= needed {
						t.Fatalf("%s: startup fails for %d free blocks at %d of %s", h.name, blocks, at, name)
					}
				}
			}
		})
	}
}

// A crash can come between the recycling of a file and the write of its new header.
func TestStartupDoesNotNeedTheGroupsOfARecycledFile(t *testing.T) {
	h := newJournalHistory(t, "recycled", 3, 4)
	j := h.store.journal
	first := j.current
	for j.pinned = true; j.current == first; {
		h.write(1)
	}
	h.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: first.path, Count: -1})
	for j.pinned = false; slices.Contains(j.live, first); {
		h.write(1)
	}
	if h.groupsEnd(first.path) < 20*block {
		t.Fatal("the file already has its new header")
	}
	if !h.startDespite(mem.Fault{Path: first.path, Start: 9 * block, End: 20 * block, Count: -1}) {
		t.Error("startup fails for blocks whose groups were recycled")
	}
}

// A power cut can leave an unsynced group far beyond the journal's end. If it shared its sequence number with a
// later group, it could replace that one as soon as it is readable again.
func TestSequenceNumbersOfUnreadableGroupsAreNotReused(t *testing.T) {
	r, owners := batchFixture(t, 16)
	j := r.store.journal
	end := j.position
	for j.position <= end+j.groupBytesMax()+block {
		owners[0].append(1, 10)
		r.settle()
	}
	last := j.position - block
	r.fs = r.fs.Kill(1)
	r.patch(j.current.path, end, make([]byte, last-end))
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: j.current.path, Start: last, End: last + block, Count: -1})
	r.start()
	if got := r.store.journal.sequence; got <= j.sequence {
		t.Errorf("the journal continues at group %d, but the unreadable group is %d", got, j.sequence)
	}
}

func TestTheShardCountChangesDespiteAnUnreadableFreeBlock(t *testing.T) {
	h := newJournalHistory(t, "resharded", 3, 5)
	h.logs = []*storeFixtureOwner{h.logs[0], h.logs[0], h.logs[0]}
	h.write(5)
	h.logs = h.logs[:1]
	j := h.store.journal
	h.options.dataDir.Shards, h.options.shard = 2, core.ShardOf(16, 2)
	free := h.neededBytes(j.current.path)
	if !h.startDespite(mem.Fault{Path: j.current.path, Start: free, End: free + block, Count: -1}) {
		t.Error("startup fails")
	}
}

// The group that recycles a file shares its fsync with the unsynced groups before it, so a power cut can keep it
// and lose one of them. The recycled file then still has the only usable copy of its frames.
func TestADiscardedGroupRecyclesNothing(t *testing.T) {
	r, owners := batchFixture(t, 16, 17)
	j := r.store.journal
	owners[0].appendAt(core.DurabilitySync, 1, 10)
	r.settle()
	acked := owners[0].log.DurableOffset()
	j.pinned = true // recycling usually waits for segments meanwhile
	for !j.recycleDue() || j.written == j.synced {
		owners[1].append(1, 3000)
		r.settle()
	}
	lost := j.position - block
	j.pinned = false
	r.store.Flush(r.clock.mono)
	g := j.inFlightGroups[0]
	if g.recycles == nil {
		t.Fatalf("group %d recycles no file", g.sequence)
	}
	r.fs = r.fs.Kill(1)
	r.patch(j.current.path, g.write.Offset, g.write.Buf)
	r.patch(j.current.path, lost, make([]byte, block))
	for range 2 {
		r.kill(1)
		if l := r.open(16).log; l.EndOffset() != acked || len(l.CorruptRanges()) > 0 {
			t.Fatalf("the log ends at %d with corrupt ranges %v, but %d was acked", l.EndOffset(), l.CorruptRanges(), acked)
		}
	}
}

// Corrupt groups look like the end of their file, so the unreadable blocks after it could have any group.
func TestACorruptJournalMustBeReadable(t *testing.T) {
	h := newJournalHistory(t, "corrupt", 3, 7)
	j := h.store.journal
	first, at := j.current, int64(0)
	for ; j.position < first.bytes/4; h.write(1) {
		at = j.position
	}
	for j.current == first {
		j.pinned = true
		h.write(1)
	}
	h.write(2)
	h.fs = h.fs.Kill(1)
	corrupt := make([]byte, first.bytes/2+block) // more than any group
	h.patch(first.path, at, corrupt)
	h.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: first.path, Start: at + int64(len(corrupt)), End: first.bytes, Count: -1})
	if err := h.tryStart(); !errors.Is(err, format.ErrUnreadable) {
		t.Errorf("startup returned %v, want a read error", err)
	}
}

// Without its header, a group looks like free space. The unreadable groups after it are the only sign that it isn't.
func TestACorruptGroupDoesNotHideTheUnreadableOnesAfterIt(t *testing.T) {
	for _, files := range []int64{3, 4} {
		h := newJournalHistory(t, "hidden", files, 8)
		h.wrap()
		h.write(6)
		j := h.store.journal
		starts := h.groupBounds(j.current.path)
		for i := range len(starts) - 2 {
			c := *h.fixture
			c.ops, c.fs = nil, h.fs.Kill(1)
			c.patch(j.current.path, starts[i], make([]byte, block))
			c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: j.current.path, Start: starts[i+1], End: j.position, Count: -1})
			if err := c.tryStart(); !errors.Is(err, format.ErrUnreadable) {
				t.Errorf("%d files, corrupt group at %d: startup returned %v, want a read error", files, starts[i], err)
			}
		}
	}
}
