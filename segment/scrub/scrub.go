package scrub

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Job is a worker job that rereads a range of a sealed segment, to detect disk corruption while
// another copy still exists. It checks every frame and every batch checksum, and with the last
// range also the segment's index and state files. It reads at most about BytesMax and reports
// where the next range begins. Budget controls how often ranges run.
type Job struct {
	Files  core.FS
	Path   string
	Header format.FileHeader // of the segment
	// Indexed is set if the segment has ended, so its index file should match it.
	Indexed bool
	// Anchors are known frame positions in a segment without an index file. It may be empty.
	Anchors []int64
	// From is where to begin: the zero value is the first frame. End is the segment's sealed end.
	From, End format.SealedPoint
	BytesMax  int64
	// OnDone is called on the shard.
	OnDone func(*Job)

	// Holes are the corrupt ranges. All data before End was synced, so none of them can be an
	// incomplete write left by a crash.
	Holes []format.Hole
	// Unreadable has the positions of the blocks that the disk could not read.
	Unreadable []int64
	// BadSector is set if the first of them failed again while the disk could read others. One job doesn't
	// show that the failure lasts.
	BadSector bool
	// Unused has the unreadable hole after the segment's last entry, if there is one. It is not corruption.
	Unused []format.Hole
	// Next is where the next range begins. Finished is set if there is none.
	Next     format.SealedPoint
	Finished bool
	// BytesRead is the number of bytes to charge to the budget.
	BytesRead int64
	// Err is set if the file can't be read as a segment at all: it is missing, belongs elsewhere,
	// is hit by an outage, or has a format that this build does not know.
	Err error
	// HeaderErr is the error in the segment's header. HeaderRepaired is set if it was rewritten.
	HeaderErr      error
	HeaderRepaired bool
	// IndexErr and StateErr are the errors in the segment's index and state files. A missing file
	// is not an error.
	IndexErr, StateErr error

	scanner format.Scanner // kept with its window for the next range
}

// Reset clears the job for the next range and keeps its buffers.
func (j *Job) Reset() {
	*j = Job{OnDone: j.OnDone, Anchors: j.Anchors[:0], scanner: j.scanner}
}

// Awaited tells the worker pool that no request waits for the job.
func (*Job) Awaited() bool { return false }

// Run reads the range.
func (j *Job) Run() {
	j.readFrames()
	if j.Finished && j.Err == nil {
		j.checkIndexAndState()
	}
}

// checkIndexAndState checks the files derived from the segment.
func (j *Job) checkIndexAndState() {
	stem := strings.TrimSuffix(j.Path, format.LogExtension)
	if j.Indexed {
		_, err := format.LoadIndex(j.Files, stem+format.IndexExtension, &j.Header, j.End)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, format.ErrIndexStale) {
			j.IndexErr = err
		}
	}
	_, err := format.LoadState(j.Files, stem+format.StateExtension, &j.Header, j.Header.BaseOffset)
	j.StateErr = format.IgnoreMissing(err)
}

// readFrames walks the frames of the range.
func (j *Job) readFrames() {
	f, err := j.Files.OpenRead(j.Path)
	if err != nil {
		j.Err, j.Finished = fmt.Errorf("scrub: %w", err), true
		return
	}
	defer f.Close()
	size, err := f.Size()
	s := &j.scanner
	if err == nil {
		err = s.Open(f, min(size, format.AlignUp(j.End.Position)), &j.Header)
	}
	if unreadable := errors.Is(err, format.ErrUnreadable); unreadable || errors.Is(err, format.ErrFileHeader) {
		// The frames are unaffected, and the store knows the header's correct content.
		if !unreadable || s.FailsLocally() {
			j.HeaderErr = err
			j.HeaderRepaired = j.Header.Rewrite(j.Files, j.Path) == nil
		}
		s.OpenAs(f, min(size, format.AlignUp(j.End.Position)), &j.Header)
	} else if err != nil {
		j.Err, j.Finished = fmt.Errorf("scrub %s: %w", j.Path, err), true
		return
	}
	j.Next = format.SealedPoint{Segment: j.Header.Segment, Position: format.FileHeaderBytes,
		Index: j.Header.BaseIndex - 1, NextOffset: j.Header.BaseOffset}
	if j.From.Position > 0 {
		j.Next = j.From
		s.Seek(j.From)
	}
	from := j.Next
	s.IndexLimit = j.End.Index + 1
	if !j.walk(f, s) || len(j.Holes)+len(j.Unused) == 0 {
		return
	}
	if !j.inOutage(s) {
		j.scanAgain(f, min(size, format.AlignUp(j.End.Position)), from)
	}
}

// inOutage reports whether a scan's holes say nothing about the file, because the disk can't read another one
// either. It then fails the job.
func (j *Job) inOutage(s *format.Scanner) bool {
	if len(s.Skipped()) == 0 || DiskReadable(j.Files) {
		return false
	}
	j.failUnreadable()
	return true
}

// failUnreadable ends the job without findings.
func (j *Job) failUnreadable() {
	j.Holes, j.Unused, j.Finished = nil, nil, true
	j.Err = fmt.Errorf("scrub %s: %w", j.Path, format.ErrUnreadable)
}

// DiskReadable reports whether the disk can read the data directory's identity now. It blocks.
func DiskReadable(files core.FS) bool {
	f, err := files.OpenRead(format.IdentityPath)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	return format.BlockReadable(f, 0)
}

// scanAgain repeats a scan that has found holes, for two reasons. A few failed reads must not count as a hole.
// And after a corrupt entry header, the first scan skipped to the start of the next write. Readers can also
// start at any position in the index, so they may lose less.
func (j *Job) scanAgain(f core.File, size int64, from format.SealedPoint) {
	var again format.Scanner
	defer again.Release()
	again.OpenAs(f, size, &j.Header)
	read := j.BytesRead
	j.Next, j.Holes, j.Unused, j.Finished = from, nil, nil, false
	again.Seek(from)
	again.Anchors, again.IndexLimit = j.anchors(), j.End.Index+1
	j.walk(f, &again)
	j.BytesRead += read
	if j.inOutage(&again) {
		return
	}
	if j.BadSector = again.FailsLocally(); !j.BadSector && again.Recovers() {
		j.failUnreadable()
		return
	}
	j.Unreadable = again.Skipped()
}

// anchors returns the frame positions listed in the segment's index.
func (j *Job) anchors() []int64 {
	if !j.Indexed {
		return j.Anchors
	}
	var anchors []int64
	if x, err := format.LoadIndex(j.Files,
		strings.TrimSuffix(j.Path, format.LogExtension)+format.IndexExtension, &j.Header,
		j.End); err == nil {
		for i := range x.Entries {
			anchors = append(anchors, x.Entries[i].Position)
		}
	}
	return anchors
}

// walk reads frames starting at j.Next. It reports whether it reached the end of the range or of
// the segment.
func (j *Job) walk(f core.File, s *format.Scanner) bool {
	start := j.Next.Position
	if u, ok := f.(format.Uncacher); ok {
		u.Uncache(start, j.BytesMax+format.ScanWindowBytes)
		defer func() { u.Uncache(start, j.BytesRead+format.ScanWindowBytes) }()
	}
	var batches []format.Hole
	defer func() { j.Holes = append(j.Holes, batches...) }()
	s.Skip = format.EverySector()
	paused := false
	err := s.Scan(func(*format.FrameHeader, []byte) error {
		batches = appendBadBatches(batches, s)
		j.Next.Position = s.Position + format.FrameHeaderBytes + int64(s.Frame.Bytes)
		if format.FrameIndexed(s.Frame.Kind) {
			j.Next.Index, j.Next.NextOffset = s.Frame.Index, s.Frame.Next()
		}
		// Do not stop inside a corrupt range. Only the next valid entry shows what is missing.
		if j.BytesRead = j.Next.Position - start; j.BytesRead >= j.BytesMax && !s.HoleOpen {
			paused = true
			return format.ErrStopScan
		}
		return nil
	})
	if j.Holes = s.Holes; paused {
		return true
	}
	j.Finished = true
	j.BytesRead = max(j.BytesRead, format.AlignUp(j.End.Position)-start)
	switch {
	case errors.Is(err, format.ErrFrameUnknown):
		j.Err = fmt.Errorf("scrub %s: %w", j.Path, err)
	case j.Next.Index >= j.End.Index && s.EndsInDiscardedFrame(j.Next.Position, j.End.Index):
		// Every entry of the segment was read, so nothing is missing.
	case j.Next.Index < j.End.Index || s.Torn && s.Tail.Start < format.AlignUp(j.Next.Position):
		// No valid entry follows. That is corruption in two cases: the segment was sealed at a
		// later position, or the last write's padding has bad bytes. Bytes after the padding are
		// ignored, because they come from a failed write and are not part of the segment.
		h := s.Tail
		if !s.Torn {
			h = format.Hole{Start: format.AlignUp(j.Next.Position),
				End: format.AlignUp(j.End.Position), Cause: cmp.Or(err, format.ErrWriteMissing),
				IndexFirst: j.Next.Index + 1, OffsetFirst: j.Next.NextOffset}
		}
		h.End = max(h.End, h.Start)
		h.IndexNext, h.OffsetNext = max(j.End.Index+1, h.IndexFirst),
			max(j.End.NextOffset, h.OffsetFirst)
		j.Holes = append(j.Holes, h)
	case s.Torn && errors.Is(s.Tail.Cause, format.ErrUnreadable):
		j.Unused = []format.Hole{s.Tail}
	}
	return j.Err == nil
}

// Done calls OnDone.
func (j *Job) Done() { j.OnDone(j) }

// appendBadBatches verifies the producers' batch checksums inside an intact log entry, and appends
// a hole for each bad batch. Only these checksums can detect corruption that happened before the
// broker computed the entry's own checksum.
func appendBadBatches(holes []format.Hole, s *format.Scanner) []format.Hole {
	if s.Frame.Kind != format.FrameData {
		return holes
	}
	hole := func(at int, base, next core.Offset, err error) {
		start := s.Position + format.FrameHeaderBytes + int64(at)
		holes = append(holes, format.Hole{Start: start,
			End: s.Position + format.FrameHeaderBytes + int64(s.Frame.Bytes), Cause: err,
			IndexFirst: s.Frame.Index, IndexNext: s.Frame.Index + 1, OffsetFirst: base,
			OffsetNext: next})
	}
	last := s.Frame.BaseOffset
	if err := format.EachBatch(s.Payload, func(at int, b proto.Batch) error {
		last = core.Offset(b.NextOffset())
		if err := b.ValidateCRC(); err != nil {
			hole(at, core.Offset(b.BaseOffset()), last, err)
		}
		return nil
	}); err != nil {
		hole(0, last, s.Frame.Next(), err)
	}
	return holes
}

// Budget spreads scrubbing evenly over time at a fixed number of bytes per second. It never
// accumulates more than one second's worth or one range.
type Budget struct {
	BytesPerSecond int64
	RangeBytes     int64

	tokens int64
	last   int64 // monotonic nanoseconds of the last call; 0 none
}

// Take returns how many bytes the next range may read now: RangeBytes, or 0 if it must wait.
// Pass the number of bytes actually read to Spend.
func (b *Budget) Take(monotonic int64) int64 {
	if b.last != 0 {
		elapsed := float64(min(max(monotonic-b.last, 0), 1e9)) / 1e9
		b.tokens = min(b.tokens+int64(elapsed*float64(b.BytesPerSecond)),
			max(b.BytesPerSecond, b.RangeBytes))
	}
	b.last = monotonic
	if b.tokens < b.RangeBytes {
		return 0
	}
	return b.RangeBytes
}

// Spend subtracts the bytes that a range read from the budget, which may go negative.
func (b *Budget) Spend(n int64) { b.tokens -= n }
