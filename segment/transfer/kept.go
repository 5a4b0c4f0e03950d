package transfer

import (
	"errors"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// keptName is the file in a copy's directory that lists the kept files, one name per line. It
// needs core.LevelJobs.
const keptName = "kept"

// Keep continues the copy with a segment of the log that it replaces. The segment's files stay where
// they are until MoveKept. If the segment is cut short, its index file is not kept. Keep does not block.
func (d *Writer) Keep(h format.FileHeader, end format.SealedPoint, cut bool) {
	d.Segments = append(d.Segments, Segment{Header: h, End: end, Kept: true, cut: cut})
	d.Next = Point{end.Index + 1, end.NextOffset}
	d.Header.Segment = max(d.Header.Segment, h.Segment+1)
}

// Fits reports whether the copy's next segment may have a number. See format.SegmentsOverlap.
func (d *Writer) Fits(number core.SegmentNumber) bool {
	if n := len(d.Segments); n > 0 && d.last().Header.ReplacesNext == 0 && d.last().Header.Segment >= number {
		return false
	}
	return !slices.ContainsFunc(d.Segments, func(g Segment) bool { return g.Header.Segment == number })
}

// writeKept durably lists the kept segments, if there are any.
func (d *Writer) writeKept() error {
	var list []byte
	for _, g := range d.Segments {
		stem := format.SegmentName(g.Header.BaseOffset, g.Header.Segment)
		if g.Kept {
			list = append(list, stem+format.LogExtension+"\n"...)
		}
		if g.Kept && !g.cut {
			list = append(list, stem+format.IndexExtension+"\n"...)
		}
	}
	if list == nil {
		return nil
	}
	f, err := d.Files.Create(path.Join(d.Dir, keptName))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(list, 0)
	return errors.Join(err, f.Sync(), f.Close(), d.Files.SyncDir(d.Dir))
}

// MoveKept durably moves the segments that a finished copy has kept from the log's directory into the
// copy's. It may be repeated after an error or a crash.
func MoveKept(files core.FS, dir, copyDir string) error {
	name := path.Join(copyDir, keptName)
	list, err := format.ReadFile(files, name, math.MaxInt32)
	if err != nil {
		return format.IgnoreMissing(err)
	}
	for file := range strings.FieldsSeq(string(list)) {
		if err := files.Rename(path.Join(dir, file), path.Join(copyDir, file)); format.IgnoreMissing(err) != nil {
			return err
		}
	}
	if err := files.SyncDir(copyDir); err != nil {
		return err
	}
	if err := files.SyncDir(dir); format.IgnoreMissing(err) != nil {
		return err
	}
	return errors.Join(files.Remove(name), files.SyncDir(copyDir))
}
