package format_test

import (
	"path"
	"testing"

	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// BenchmarkStateWrite measures writing a state file to a real directory. A partition writes one
// each time it has appended Options.StateBytes of frames. With large batches, these allocations are
// the ones that show up, averaged per request, in pulsebench's "objects" row.
func BenchmarkStateWrite(b *testing.B) {
	dir, err := posix.OpenDir(b.TempDir(), posix.DirOptions{})
	if err != nil {
		b.Fatal(err)
	}
	defer dir.Close()
	files := dir.FS()
	if err := files.MakeDir(formattest.PartitionDir); err != nil {
		b.Fatal(err)
	}
	h := formattest.SegmentHeader(4, 100, 50)
	w := &format.StateWrite{Files: files,
		TempPath: format.StateTempPath(path.Join(formattest.PartitionDir,
			format.SegmentName(h.BaseOffset, h.Segment))),
		Segment: h, State: testState(h, 0)}
	b.ReportAllocs()
	for b.Loop() {
		w.Run()
		if w.Err != nil {
			b.Fatal(w.Err)
		}
	}
}
