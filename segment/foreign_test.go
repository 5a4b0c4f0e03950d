package segment

import (
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// foreignFixture has two partitions with three segments each.
func foreignFixture(t *testing.T) *fixture {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = SegmentBytesMin })
	for _, o := range r.serve(16, 17) {
		o.append(1, 10)
		r.settle()
		for range 2 {
			o.append(1, 66<<10)
			r.settle()
		}
		if len(o.log.segments) != 3 {
			t.Fatalf("%d segments", len(o.log.segments))
		}
	}
	return r
}

// addFile makes a durable file.
func (r *fixture) addFile(name string, b []byte) {
	r.t.Helper()
	if err := format.WriteFile(r.fs, name, b, true); err != nil {
		r.t.Fatal(err)
	}
	if err := r.fs.SyncDir(path.Dir(name)); err != nil {
		r.t.Fatal(err)
	}
}

// editHeader changes a file's header and recomputes its checksum.
func (r *fixture) editHeader(name string, edit func(*format.FileHeader)) {
	r.t.Helper()
	h, err := format.ParseFileHeader(r.readAll(name))
	if err != nil {
		r.t.Fatal(err)
	}
	edit(&h)
	b := make([]byte, format.FileHeaderBytes)
	h.Put(b)
	r.patch(name, 0, b)
}

func segmentPath(id core.PartitionID, base core.Offset, number core.SegmentNumber) string {
	return path.Join(fixtureIdentity(id).dir(), format.SegmentName(base, number)+format.LogExtension)
}

// rejectsByName checks that partition 16 fails to open with an error that gives the file name and a
// reason, that the rest of the directory is unchanged, and that partition 17 still works.
func rejectsByName(t *testing.T, r *fixture, what, name, reason string) {
	t.Helper()
	before := r.readAll(name)
	_, err := r.tryOpen(16)
	if !errors.Is(err, format.ErrFileForeign) || !strings.Contains(err.Error(), path.Base(name)) ||
		!strings.Contains(err.Error(), reason) {
		t.Errorf("%s: opened with %v; want the name %s and %q", what, err, path.Base(name), reason)
		return
	}
	if string(r.readAll(name)) != string(before) {
		t.Errorf("%s: the refused file was changed", what)
	}
	o := r.open(17)
	r.store.Start()
	o.append(1, 10)
	r.settle()
	if got, err := o.read(0, o.log.EndOffset(), 1<<20); err != nil || len(got) == 0 ||
		o.log.DurableOffset() != o.log.EndOffset() {
		t.Errorf("%s: the other partition does not go on: %v", what, err)
	}
}

// A file that belongs elsewhere makes its partition fail to open, with an error that names the
// file. The file is never merged or removed, and other partitions keep working.
func TestForeignFilesAreRejectedByName(t *testing.T) {
	r := foreignFixture(t)
	second := segmentPath(16, 1, 2)
	if r.owners[16].log.segments[1].path != second {
		t.Fatalf("the second segment is %s", r.owners[16].log.segments[1].path)
	}
	for _, c := range []struct {
		what, name, reason string
		do                 func(*fixture)
	}{
		{"of another data folder", second, "directory ID",
			func(r *fixture) {
				r.editHeader(second,
					func(h *format.FileHeader) { h.DirectoryID[3]++ })
			}},
		{"of another topic", second, "topic",
			func(r *fixture) { r.editHeader(second, func(h *format.FileHeader) { h.Topic[7]++ }) }},
		{"of another partition", second, "partition id 17",
			func(r *fixture) { r.editHeader(second, func(h *format.FileHeader) { h.Partition++ }) }},
		{"of another place in the topic", second, "partition number",
			func(r *fixture) { r.editHeader(second, func(h *format.FileHeader) { h.Number++ }) }},
		{"moved here from another partition", segmentPath(16, 9, 9), "topic",
			func(r *fixture) { r.addFile(segmentPath(16, 9, 9), r.readAll(segmentPath(17, 1, 2))) }},
		{"a copy under another number", segmentPath(16, 1, 9), "segment number 2, expected 9",
			func(r *fixture) { r.addFile(segmentPath(16, 1, 9), r.readAll(second)) }},
		{"a copy under another offset", segmentPath(16, 7, 2), "base offset in its header (1)",
			func(r *fixture) { r.addFile(segmentPath(16, 7, 2), r.readAll(second)) }},
		{"of another kind", second, "kind",
			func(r *fixture) {
				r.editHeader(second,
					func(h *format.FileHeader) { h.Kind = format.FileState })
			}},
		{"without a first index", second, "base index 0",
			func(r *fixture) { r.editHeader(second, func(h *format.FileHeader) { h.BaseIndex = 0 }) }},
	} {
		rejectsByName(t, r.branchAfter(c.do), c.what, c.name, c.reason)
	}
}

// branchAfter kills the store, modifies its disk, and returns a fixture restarted on the result.
func (r *fixture) branchAfter(do func(*fixture)) *fixture {
	r.t.Helper()
	c := *r
	c.fs = r.fs.Kill(0)
	do(&c)
	return r.branch(c.fs)
}

// Two segments that claim the same frames are rejected with both their names,
// whichever way they overlap.
func TestOverlappingSegmentsAreRejectedByName(t *testing.T) {
	r := foreignFixture(t)
	third := r.owners[16].log.segments[2].path
	index := r.owners[16].log.segments[1].header.BaseIndex
	for _, c := range []struct {
		what, name string
		do         func(*fixture)
	}{
		{"a later segment that begins at an earlier index", third, func(r *fixture) {
			r.editHeader(third, func(h *format.FileHeader) { h.BaseIndex = index - 1 })
		}},
		{"a copy between two others", segmentPath(16, 0, 9), func(r *fixture) {
			// An older copy of the second segment, under a name and a header of its own.
			r.addFile(segmentPath(16, 0, 9), r.readAll(segmentPath(16, 1, 2)))
			r.editHeader(segmentPath(16, 0, 9), func(h *format.FileHeader) {
				h.Segment, h.BaseOffset, h.BaseIndex = 9, 0, index-1
			})
		}},
	} {
		rejectsByName(t, r.branchAfter(c.do), c.what, c.name, "overlap")
	}
}

// Startup fails on a journal file that belongs elsewhere, because there is no way to know whose
// votes and records it contains. The error names the file.
func TestForeignJournalIsRejectedByName(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	name := format.JournalPath(1, 0, 2)
	for _, c := range []struct {
		what string
		edit func(*format.FileHeader)
	}{
		{"of another data folder", func(h *format.FileHeader) { h.DirectoryID[0]++ }},
		{"of another layout", func(h *format.FileHeader) { h.Layout++ }},
		{"of another shard", func(h *format.FileHeader) { h.Shard++ }},
		{"of another number", func(h *format.FileHeader) { h.FileNumber++ }},
		{"of another kind", func(h *format.FileHeader) { h.Kind = format.FileSegment }},
	} {
		f := *r
		f.ops, f.fs = nil, r.fs.Kill(0)
		f.editHeader(name, c.edit)
		if err := f.tryStart(); !errors.Is(err, format.ErrFileForeign) ||
			!strings.Contains(err.Error(), path.Base(name)) {
			t.Errorf("%s: started with %v", c.what, err)
		}
	}
}

// A record's value may contain a forged journal group that appears to follow the journal's last
// one. If the enclosing group is torn, recovery scans it block by block for the next group. Only
// the file's salt, which clients never see, distinguishes the forgery from a real group.
func TestForgedGroupIsNotReplayed(t *testing.T) {
	marker := []byte(strings.Repeat("marker", 4))
	run := func(value []byte) (*fixture, int64, int64) {
		batchSeed = 0
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		o.append(1, 10)
		r.settle()
		at := r.store.journal.position
		if err := o.tryAppendBatch(valueBatch(value), 1, core.DurabilitySync); err != nil {
			t.Fatal(err)
		}
		r.settle()
		raw := r.readAll(r.store.journal.current.path)
		return r, at, int64(strings.Index(string(raw), string(marker)))
	}
	value := make([]byte, 20<<10)
	copy(value, marker)
	r, group, in := run(value)
	if in < group {
		t.Fatalf("the record is at %d, its group at %d", in, group)
	}
	// The forged group starts at the first block boundary inside the record.
	boundary := format.AlignUp(in + int64(len(marker)))
	head, err := format.ParseGroupHeader(r.readAll(r.store.journal.current.path)[group:])
	if err != nil {
		t.Fatal(err)
	}
	evil := valueBatch([]byte("forged"))
	evil.SetBaseOffset(1)
	h := format.FrameHeader{Kind: format.FrameData, PayloadCRC: proto.CRC(evil), Partition: 16,
		Index: 3, Term: 1, Generation: 1, BaseOffset: 1, Span: 1, Bytes: uint32(len(evil))}
	frame := make([]byte, format.FrameHeaderBytes)
	h.Put(frame)
	body := append(frame, evil...)
	forged := head
	forged.Salt++
	forged.Bytes, forged.BodyCRC = uint32(len(body)), proto.CRC(body)
	forged.Put(value[boundary-in:])
	copy(value[boundary-in+format.GroupHeaderBytes:], body)
	r, group, again := run(value)
	if again != in {
		t.Fatalf("the record moved from %d to %d", in, again)
	}
	if _, _, err := format.ParseGroup(r.readAll(r.store.journal.current.path)[boundary:]); err != nil {
		t.Fatalf("the forged group is none: %v", err)
	}
	name := r.store.journal.current.path
	c := *r
	c.ops, c.fs = nil, r.fs.Kill(0)
	c.patch(name, group+format.GroupHeaderBytes+format.FrameHeaderBytes+70, []byte{0xaa}) // torn
	c.start()
	o := c.open(16)
	for _, b := range o.history {
		if strings.Contains(string(b.bytes), "forged") {
			t.Fatal("a client's bytes were replayed as a group of the journal")
		}
	}
	if o.log.EndOffset() != 1 {
		t.Fatalf("the log ends at %d", o.log.EndOffset())
	}
}

// A frame of an unknown kind, in the journal or a segment, stops only its own partition, with an
// error that gives its location.
func TestUnknownFrameStopsItsPartition(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(16, 17)
	for _, o := range owners {
		o.append(1, 10)
		r.settle()
		o.append(1, 100<<10)
		r.settle()
	}
	at := r.store.journal.position
	owners[0].append(1, 50)
	r.settle()
	journal, segment := r.store.journal.current.path, owners[0].log.active().path
	const unknown = format.FrameKind(16)
	for _, c := range []struct {
		name string
		do   func(*fixture)
	}{
		{journal, func(r *fixture) {
			raw := r.readAll(journal)
			head, body, err := format.ParseGroup(raw[at:])
			if err != nil {
				t.Fatal(err)
			}
			frame, err := format.ParseFrameHeader(body)
			if err != nil {
				t.Fatal(err)
			}
			frame.Kind = unknown
			frame.Put(body)
			head.BodyCRC = proto.CRC(body)
			head.Put(raw[at:])
			r.patch(journal, at, raw[at:at+format.GroupHeaderBytes+int64(len(body))])
		}},
		{segment, func(r *fixture) {
			raw := r.readAll(segment)
			from := format.FileHeaderBytes + format.FrameHeaderBytes
			frame, err := format.ParseFrameHeader(raw[from:])
			if err != nil {
				t.Fatal(err)
			}
			frame.Kind = unknown
			frame.Put(raw[from:])
			r.patch(segment, int64(from), raw[from:from+format.FrameHeaderBytes])
		}},
	} {
		f := r.branchAfter(c.do)
		_, err := f.tryOpen(16)
		if !errors.Is(err, format.ErrFrameUnknown) ||
			!strings.Contains(err.Error(), path.Base(c.name)) {
			t.Errorf("%s: opened with %v", c.name, err)
		}
		other := f.open(17)
		if other.log.EndOffset() != 2 {
			t.Errorf("%s: the other partition ends at %d", c.name, other.log.EndOffset())
		}
		// The unknown frame is saved outside the journal, for a release that can read it.
		if err := f.hold(); err != nil {
			t.Fatal(err)
		}
		f.store.Start()
		f.recycleAll(other)
		f.recycleAll(other)
		f.kill(2)
		if _, err := f.tryOpen(16); !errors.Is(err, format.ErrFrameUnknown) {
			t.Errorf("%s: once its journal file was recycled it opened with %v", c.name, err)
		}
	}
}
