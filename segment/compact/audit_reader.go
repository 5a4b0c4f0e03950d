package compact

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// entryReader reads a segment's entries one at a time for an audit. It fails unless they cover every offset of the
// segment.
type entryReader struct {
	pass    *Pass
	file    core.File
	path    string
	segment *Segment
	scanner *format.Scanner

	entry *format.FrameHeader // the current one; nil at the end
	index core.Index          // of the last entry
	next  core.Offset         // after the last entry
}

// open returns a reader that is before the first entry. The caller must close its file.
func (a *audit) open(scanner *format.Scanner, path string, s *Segment) (*entryReader, error) {
	f, err := a.pass.open(scanner, path, s)
	if err != nil {
		return nil, err
	}
	return &entryReader{pass: a.pass, file: f, path: path, segment: s, scanner: scanner,
		index: s.Header.BaseIndex - 1, next: s.Header.BaseOffset}, nil
}

// advance reads the next entry.
func (r *entryReader) advance() error {
	if r.pass.Stopped != nil && r.pass.Stopped() {
		return ErrStopped
	}
	r.entry = nil
	if err := r.scanner.ScanEntries(func(h *format.FrameHeader, _ []byte) error {
		r.entry = h
		return format.ErrStopScan
	}); err != nil {
		return r.pass.scanError(r.path, r.segment, err)
	}
	contiguous := r.index == r.segment.End.Index && r.next == r.segment.End.NextOffset
	if r.entry != nil {
		contiguous = r.entry.Index > r.index && r.entry.BaseOffset == r.next
	}
	if !contiguous || len(r.scanner.Holes) > 0 {
		return fmt.Errorf("%w: %s has a gap at offset %d", ErrUnaccounted, r.path, r.next)
	}
	if r.entry != nil {
		r.index, r.next = r.entry.Index, r.entry.Next()
		r.pass.Stats.BytesRead += format.FrameHeaderBytes + int64(r.entry.Bytes)
	}
	return nil
}

// eachEntry calls each for all entries of an input.
func (a *audit) eachEntry(s *Segment, each func(h *format.FrameHeader, payload []byte) error) error {
	r, err := a.open(&a.input, s.path(a.pass.Dir), s)
	if err != nil {
		return err
	}
	defer r.file.Close()
	for {
		if err := r.advance(); err != nil || r.entry == nil {
			return err
		}
		if err := each(r.entry, r.scanner.Payload); err != nil {
			return err
		}
	}
}
