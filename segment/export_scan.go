package segment

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file holds the part of an export that runs on a worker.

// exportFile is a segment as it was when the export began.
type exportFile struct {
	segment    *segment // the worker only compares this pointer
	path       string
	header     format.FileHeader
	size       int64
	indexLimit core.Index
	end        core.Offset // where the chunks begin, or the export ends
	badSectors format.BadSectors

	holes   []format.Hole
	readErr error
}

// exportScan is the progress of an export's worker.
type exportScan struct {
	filter    aborted.Filter
	next      core.Offset // the offset after the last accepted frame
	stopped   bool
	readBytes int64

	lostMarker core.Offset // if not 0, the gap has intact records whose marker was lost here
	unreadable *exportFile // a read has failed outside its bad sectors, so a gap may be temporary
	unopened   *exportFile // the disk has failed to open it
}

// Run passes the frames to the sink.
func (j *exportJob) Run() {
	if len(j.ranges) > 0 {
		j.filter = aborted.Filter{new(format.RangeSet)}
		j.filter[0].Add(j.ranges...)
	}
	j.next = j.From
	for i := 0; i < len(j.files) && !j.stopped; i++ {
		if err := j.scanFile(&j.files[i]); err != nil {
			j.Err, j.stopped = fmt.Errorf("read %s: %w", j.files[i].path, err), true
		}
	}
	for _, frames := range j.chunks {
		// The frames after the end may not be applied, so the shard may be overwriting them.
		for len(frames) > 0 && !j.stopped && j.next < j.end {
			h := format.DecodeFrameHeader(frames)
			n := format.FrameHeaderBytes + int(h.Bytes)
			j.add(h, frames[format.FrameHeaderBytes:n])
			frames = frames[n:]
		}
	}
	if !j.stopped && j.skipTo(j.end) {
		j.Complete = j.end == j.Limit
	}
	j.Sink.Finish(j.Export)
}

// scanFile adds the frames of a segment. A missing file or unreadable blocks leave a gap.
func (j *exportJob) scanFile(f *exportFile) error {
	file, err := j.store.workerFS.copies.OpenRead(f.path)
	if isDiskError(err) {
		j.unopened = f
	}
	if err != nil {
		return format.IgnoreMissing(err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	var sc format.Scanner
	defer sc.Release()
	sc.OpenAs(file, min(size, f.size), &f.header)
	if e := j.Hint.entry; j.Hint.segment == f.segment && e.Position > 0 {
		sc.Seek(format.SealedPoint{Position: e.Position, Index: e.Index - 1, NextOffset: e.Offset})
	}
	sc.IndexLimit, sc.Skip = f.indexLimit, f.badSectors
	if j.next >= f.end {
		return nil
	}
	err = sc.ScanEntries(func(h *format.FrameHeader, payload []byte) error {
		if h.BaseOffset <= j.From {
			j.Hint = ExportHint{f.segment,
				format.IndexEntry{Offset: h.BaseOffset, Index: h.Index, Position: sc.Position}}
		}
		j.readBytes += format.FrameHeaderBytes + int64(h.Bytes)
		if j.add(*h, payload); j.stopped || j.next >= f.end {
			return format.ErrStopScan
		}
		return nil
	})
	f.holes = sc.Holes
	if !errors.Is(err, format.ErrUnreadable) {
		return err
	}
	if block, ok := errors.AsType[*format.BlockError](err); ok && j.unreadable == nil && !f.badSectors.Covers(block.Position) {
		j.unreadable, f.readErr = f, err
	}
	return nil
}

// add passes a frame to the sink, or stops the scan.
func (j *exportJob) add(h format.FrameHeader, payload []byte) {
	if h.Span == 0 || h.Next() <= j.next || !j.skipTo(min(h.BaseOffset, j.end)) {
		return
	}
	if h.Bytes == 0 && h.BaseOffset < j.next { // compaction has merged it with earlier empty frames
		h.BaseOffset, h.Span = j.next, uint32(h.Next()-j.next)
	}
	if h.Next() > j.end {
		j.stopped, j.Complete = true, j.end == j.Limit
		return
	}
	if at := j.findLostMarker(&h, payload); at != 0 {
		if !j.skipTo(h.Next()) {
			j.lostMarker = at
		}
		return
	}
	if j.stopped = !j.Sink.Add(&h, payload, j.filter); !j.stopped {
		j.next = h.Next()
		j.Bytes += format.FrameHeaderBytes + int64(len(payload))
	}
}

// skipTo moves the scan to an offset. If that would skip records and SkipLost doesn't allow it, it
// stops the scan and returns false.
func (j *exportJob) skipTo(offset core.Offset) bool {
	if offset <= j.next {
		return true
	}
	if j.unreadable != nil {
		j.Err, j.stopped = j.unreadable.readErr, true
		return false
	}
	gap := format.OffsetRange{First: j.next, Next: offset}
	if j.SkipLost == nil || !j.SkipLost(gap) {
		j.Gap, j.stopped = gap, true
		j.Err = fmt.Errorf("offsets [%d, %d): %w", gap.First, gap.Next, ErrExportGap)
		return false
	}
	if n := len(j.Skipped); n > 0 && j.Skipped[n-1].Next == gap.First {
		j.Skipped[n-1].Next = gap.Next
	} else {
		j.Skipped = append(j.Skipped, gap)
	}
	j.next = offset
	return true
}

// findLostMarker checks whether a frame has a batch that may be aborted although the filter doesn't
// hide it. It returns the offset at which the batch's marker may have been lost, or 0.
func (j *exportJob) findLostMarker(h *format.FrameHeader, payload []byte) core.Offset {
	for _, u := range j.unknown {
		if !u.Overlaps(h.BaseOffset, h.Next()) {
			continue
		}
		for batch := range batchesIn([][]byte{payload}) {
			if j.outcomeUnknown(batch, u) {
				return u.Next
			}
		}
	}
	return 0
}

func (j *exportJob) outcomeUnknown(b proto.Batch, unknown format.OffsetRange) bool {
	base, next := core.Offset(b.BaseOffset()), core.Offset(b.NextOffset())
	return next <= j.unknownUntil && unknown.Overlaps(base, next) && aborted.Transactional(b) &&
		!j.filter.Hides(b)
}
