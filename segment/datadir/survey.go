package datadir

import (
	"path"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// LoneSegment is a segment that is the only file in its directory, as in most small partitions.
type LoneSegment struct {
	Entry  core.DirEntry
	Header format.FileHeader
}

// TakeLoneSegment returns what QuarantineDirs found in a directory, so that recovery need not read it again.
// It returns nil if the directory had other files, and after the first call. It is safe for concurrent use.
func (d *Dir) TakeLoneSegment(dir string) *LoneSegment {
	found, _ := d.loneSegments.LoadAndDelete(dir)
	segment, _ := found.(*LoneSegment)
	return segment
}

// segmentStart holds a segment's header and first block. Reading both saves recovery a disk access, because an
// empty replica has nothing more.
type segmentStart [format.FileHeaderBytes + core.DiskAlignment]byte

var segmentStarts = sync.Pool{New: func() any { return new(segmentStart) }}

// survey reads a directory's partition ID from a segment header. It returns 0 if the ID is unknown.
func (d *Dir) survey(dir string) core.PartitionID {
	entries, err := d.fs.List(dir)
	if err != nil {
		return 0
	}
	start := segmentStarts.Get().(*segmentStart)
	defer segmentStarts.Put(start)
	for _, e := range entries {
		if _, _, extension, ok := format.ParseSegmentName(e.Name); !ok || extension != format.LogExtension {
			continue
		}
		f, err := d.fs.OpenRead(path.Join(dir, e.Name))
		if err != nil {
			return 0
		}
		n, _ := f.ReadAt(start[:], 0)
		if n < format.FileHeaderBytes { // perhaps only the second block is unreadable
			n, _ = f.ReadAt(start[:format.FileHeaderBytes], 0)
		}
		f.Close()
		if h, err := format.ParseFileHeader(start[:n]); err == nil {
			if len(entries) == 1 && h.Partition != core.MetadataPartition { // that log is already open
				d.loneSegments.Store(dir, &LoneSegment{Entry: e, Header: h})
			}
			return h.Partition
		}
	}
	return 0
}
