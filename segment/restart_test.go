package segment

import (
	"log/slog"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// putGroup writes a group (one journal write) with entries for partition 16 to a journal file. It
// returns the file position for the next group.
func putGroup(t *testing.T, fs *mem.FS, file uint32, at int64, head format.GroupHeader,
	frames ...format.FrameHeader) int64 {
	t.Helper()
	r := &fixture{t: t, fs: fs}
	name := format.JournalPath(1, 0, file)
	h, err := format.ParseFileHeader(r.readAll(name))
	if err != nil {
		t.Fatal(err)
	}
	var body []byte
	for _, f := range frames {
		f.Kind, f.Partition, f.PayloadCRC = format.FrameNoop, 16, proto.CRC(nil)
		body = append(body, make([]byte, format.FrameHeaderBytes)...)
		f.Put(body[len(body)-format.FrameHeaderBytes:])
	}
	head.Layout, head.FileGeneration, head.Salt = h.Layout, h.FileGeneration, h.Salt
	head.Bytes, head.BodyCRC = uint32(len(body)), proto.CRC(body)
	b := make([]byte, format.AlignUp(int64(format.GroupHeaderBytes+len(body))))
	head.Put(b)
	copy(b[format.GroupHeaderBytes:], body)
	r.patch(name, at, b)
	return at + int64(len(b))
}

// Recovery discards the groups (journal writes) that it cannot read. The first group that it writes
// afterward records the last group that it kept. If the discarded groups become readable at a later
// startup, they are still ignored, because newer entries have reused their indexes.
func TestRestartDiscardsTruncatedJournalWrites(t *testing.T) {
	fs := mem.New()
	if _, err := datadir.Open(fs, smallDir(1)); err != nil {
		t.Fatal(err)
	}
	at := putGroup(t, fs, 1, format.FileHeaderBytes, format.GroupHeader{Sequence: 1},
		format.FrameHeader{Index: 1, Term: 1, Generation: 1})
	putGroup(t, fs, 1, at, format.GroupHeader{Sequence: 2, Synced: 1},
		format.FrameHeader{Index: 2, Term: 1, Generation: 1})
	// The next two groups are in a file that an earlier recovery could not read.
	at = putGroup(t, fs, 2, format.FileHeaderBytes, format.GroupHeader{Sequence: 3, Synced: 1},
		format.FrameHeader{Index: 3, Term: 1, Generation: 1})
	putGroup(t, fs, 2, at, format.GroupHeader{Sequence: 4, Synced: 1},
		format.FrameHeader{Index: 4, Term: 1, Generation: 1})
	at = putGroup(t, fs, 3, format.FileHeaderBytes,
		format.GroupHeader{Flags: format.GroupRestart, Sequence: 20, Synced: 2})
	putGroup(t, fs, 3, at, format.GroupHeader{Sequence: 21, Synced: 20},
		format.FrameHeader{Index: 3, Term: 2, Generation: 2})
	dir, err := datadir.Open(fs, smallDir(1))
	if err != nil {
		t.Fatal(err)
	}
	replay, err := replay.Read(dir.Journal(0), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var got []core.Index
	for _, f := range replay.Partitions[16].Frames {
		got = append(got, f.Index)
		if f.Index >= 3 && f.Generation != 2 {
			t.Errorf("frame %d of generation %d was cut by an earlier start and is replayed",
				f.Index, f.Generation)
		}
	}
	if len(got) != 3 || replay.Corruptions != 0 || replay.Last != 21 {
		t.Errorf("replayed the frames %v up to group %d, %d damages", got, replay.Last,
			replay.Corruptions)
	}
}

// Durable frames missing from the very end of a file are corruption too. Zeros or a short file are
// not a torn tail if the frames are recorded as durable, and the next append goes after them.
func TestDurableFramesMissingFromAFilesEndAreCorruption(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 10)
	r.settle()
	for range 4 {
		o.append(1, 70<<10)
		r.settle()
	}
	r.stop()
	g, end := o.log.active(), o.log.EndOffset()
	last := g.position - format.AlignUp(70<<10) // somewhere in the last write
	for what, spoil := range map[string]func(*fixture){
		"zeros": func(r *fixture) { r.patch(g.path, last, make([]byte, g.position-last)) },
		"too short": func(r *fixture) {
			f, err := r.fs.Open(g.path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := f.Truncate(last); err != nil {
				t.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				t.Fatal(err)
			}
		},
	} {
		c := r.branchAfter(spoil)
		if !c.store.Clean() {
			t.Fatal("the stop was clean")
		}
		o := c.reopen(16)[0]
		if o.log.EndOffset() != end {
			t.Fatalf("%s: the log ends at %d, %d was durable", what, o.log.EndOffset(), end)
		}
		if d := o.log.CorruptRanges(); len(d) != 1 || d[0].Start != end-1 || d[0].Next != end {
			t.Fatalf("%s: damaged are %+v, want [%d, %d)", what, d, end-1, end)
		}
		o.history = nil
		o.append(1, 10)
		c.settle()
		if o.history[0].base != end {
			t.Fatalf("%s: appended at %d, want %d", what, o.history[0].base, end)
		}
	}
}

// Changing the shard count preserves whether the last shutdown was clean. After an unclean
// shutdown, each log still reopens with a higher term.
func TestShardCountChangeRemembersAnUncleanShutdown(t *testing.T) {
	for _, clean := range []bool{false, true} {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		o.append(1, 10)
		r.settle()
		term := o.log.Term()
		if clean {
			r.stop()
		}
		fs := r.fs.Crash(1, dropAll)
		c := newFixtureOn(t, fs, func(ro *storeFixtureOptions) {
			ro.dataDir = smallDir(2)
			ro.shard = core.ShardOf(16, 2)
		})
		got := c.open(16)
		if c.store.Clean() != clean {
			t.Errorf("a stop that was clean: %v is called clean: %v", clean, c.store.Clean())
		}
		if raised := got.log.Term() > term; raised == clean {
			t.Errorf("clean %v: term %d, then %d", clean, term, got.log.Term())
		}
	}
}
