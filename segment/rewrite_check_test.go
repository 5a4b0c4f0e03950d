package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// faultyRewrite garbles the reads of files that are open for writing, as recovery's rewrites do.
type faultyRewrite struct {
	core.FS
	at   int64 // the position of the garbled byte
	hits int
}

type faultyRewriteFile struct {
	core.File
	fs *faultyRewrite
}

func (f *faultyRewrite) Open(name string) (core.File, error) {
	file, err := f.FS.Open(name)
	return faultyRewriteFile{file, f}, err
}

func (f faultyRewriteFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	if at <= f.fs.at && f.fs.at < at+int64(n) {
		b[f.fs.at-at] ^= 1
		f.fs.hits++
	}
	return n, err
}

func TestRecoveryDoesNotWriteAFaultyReadBack(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100<<10) // bypasses the journal
	r.settle()
	r.kill(0)
	files := &faultyRewrite{FS: r.fs, at: 50 << 10}
	r.store.ports.FS = files
	if _, err := r.tryOpen(16); err == nil || files.hits == 0 {
		t.Errorf("got %v after %d faulty reads, want an error", err, files.hits)
	}
	r.kill(0)
	if l := r.open(16).log; l.end != 1 || len(l.CorruptRanges()) > 0 {
		t.Errorf("the log ends at %d with the corrupt ranges %v, want its record", l.end, l.CorruptRanges())
	}
}

func TestRecoveryReadsBackTheSegmentThatReplacesAnother(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.FlushBytes = 16 << 10 })
	o := r.serve(16)[0]
	for range 20 {
		o.append(1, 2000)
		r.settle()
	}
	o.append(1, 100<<10) // only the segment has it
	r.settle()
	old := o.log.active().path
	r.kill(0)
	r.patch(old, format.FileHeaderBytes+core.DiskAlignment, make([]byte, core.DiskAlignment))
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log" + format.TempSuffix,
		Action: mem.FaultFlip, Bit: 8 * 100 << 10})
	if _, err := r.tryOpen(16); err == nil || fault.Hits() == 0 {
		t.Errorf("got %v after %d faulty writes, want an error", err, fault.Hits())
	}
	r.fs.ClearFaults()
	r.kill(0)
	o = r.open(16)
	r.store.Start()
	if _, err := o.read(0, 21, 1<<20); err != nil || o.log.end != 21 {
		t.Errorf("the log ends at %d, and a read returns %v; want all 21 records", o.log.end, err)
	}
}

// A header that is rebuilt from the first write would no longer say that the segment is compacted.
func TestACorruptHeaderWaitsForItsUnreadableCopy(t *testing.T) {
	o := newUncompactedLog(t).startCompacting(64 << 10)
	r := o.fixture
	r.tick(16e9)
	g := o.log.segments[0]
	r.stop()
	r.flip(g.path, 0)
	r.kill(0)
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: g.stem() + format.IndexExtension, Count: -1})
	if _, err := r.tryOpen(16); !isFileError(err) {
		t.Errorf("got %v, want a read error", err)
	}
	r.fs.ClearFaults()
	r.kill(0)
	if got := r.open(16).log.segments[0].header; got != g.header || got.ReplacesNext == 0 {
		t.Errorf("got the header %+v, want %+v", got, g.header)
	}
}
