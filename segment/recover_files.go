package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file finds a log's segment files at startup, and validates their headers.

// listFiles lists the log's directory. It reuses startup's first listing, unless the directory may have been
// replaced or removed since.
func (r *recovery) listFiles(dir string) ([]core.DirEntry, error) {
	lone := r.store.dataDir.TakeLoneSegment(dir)
	if lone == nil || lone.Header.Partition != r.log.id.Partition || r.store.discards(r.log) ||
		r.journal.Checkpoint.Flags&(format.CheckpointCopied|format.CheckpointDropped) != 0 {
		return r.store.ports.FS.List(dir)
	}
	r.lone = lone
	return []core.DirEntry{lone.Entry}, nil
}

// listSegments finds and sorts the log's segments, and removes unfinished files. It fails if a
// segment belongs to another log or overlaps the next one.
func (r *recovery) listSegments() error {
	s, l := r.store, r.log
	dir := l.id.dir()
	entries, err := r.listFiles(dir)
	if errors.Is(err, fs.ErrNotExist) {
		entries, r.dirMissing = nil, true
	} else if err != nil {
		return err
	}
	l.nextSegment = r.journal.Checkpoint.Sealed.Segment + 1
	kept := keptSegments(dir, entries)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if format.IsUnfinished(e.Name) {
			if err := s.ports.FS.Remove(name); err != nil {
				return err
			}
			continue
		}
		if r.rereads.stale {
			format.UncacheFile(s.ports.FS, name)
		}
		r.lossAccepted = r.lossAccepted || e.Name == LostStateName
		base, number, extension, ok := format.ParseSegmentName(e.Name)
		r.hasStates = r.hasStates || ok && extension == format.StateExtension
		if !ok || extension != format.LogExtension {
			continue
		}
		l.nextSegment = max(l.nextSegment, number+1)
		g := s.newSegment(l, number, base, 0, 0)
		keep, err := r.readHeader(g, e.Size)
		if err != nil {
			return err
		}
		if keep {
			g.lastIndex, g.next = g.header.BaseIndex-1, g.header.BaseOffset
			g.keep, g.keepFile = kept[g.stem()], kept[g.stem()]
			l.segments = append(l.segments, g)
		}
	}
	if !s.replay.Clean && len(l.segments) > 0 {
		// The process may have crashed between renaming a segment file and fsyncing the directory.
		// A power loss could then undo the rename. Any data fsynced to that file from now on would
		// be lost too, because the store frees its other copies once the data is in a segment.
		if err := s.ports.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	if err := r.dropSuperseded(); err != nil {
		return err
	}
	// Sort by index first: a compacted segment has a higher number than the segments after it.
	slices.SortFunc(l.segments, func(a, b *segment) int {
		return cmp.Or(cmp.Compare(a.header.BaseIndex, b.header.BaseIndex), cmp.Compare(a.header.Segment, b.header.Segment))
	})
	for i := 1; i < len(l.segments); i++ {
		if format.SegmentsOverlap(&l.segments[i-1].header, &l.segments[i].header) {
			return fmt.Errorf("%w: %s and %s overlap", format.ErrFileForeign, l.segments[i-1].path,
				l.segments[i].path)
		}
	}
	for i, g := range l.segments[:max(0, len(l.segments)-1)] {
		after := &l.segments[i+1].header
		g.lastIndex, g.next = after.BaseIndex-1, after.BaseOffset
	}
	return nil
}

// checkWritable rejects a log whose last segment is read-only. Its appends could never leave the journal,
// which would stall the whole shard.
func (r *recovery) checkWritable() error {
	g := r.log.active()
	if g == nil {
		return nil
	}
	f, err := r.store.ports.FS.Open(g.path)
	if err != nil {
		return err
	}
	return f.Close()
}

// dropSuperseded removes segments that a compacted one replaced. They remain after a crash between
// the swap and their removal.
func (r *recovery) dropSuperseded() error {
	l := r.log
	headers := make([]format.FileHeader, len(l.segments))
	for i, g := range l.segments {
		headers[i] = g.header
	}
	var kept []*segment
	for i, out := range format.SupersededSegments(headers) {
		if !out {
			kept = append(kept, l.segments[i])
			continue
		}
		if err := r.store.removals.removeSegmentNow(l.segments[i]); err != nil {
			return err
		}
	}
	l.segments = kept
	return nil
}

// readHeader validates a segment's header. A partly created file has no data and is left out. A
// header that was corrupted later is rebuilt from a copy or from the first write mark.
func (r *recovery) readHeader(g *segment, size int64) (keep bool, err error) {
	s := r.store
	g.position, g.allocated = max(format.AlignUp(size), format.FileHeaderBytes),
		format.AlignUp(size)
	if r.lone != nil {
		return true, g.acceptHeader(&r.lone.Header)
	}
	f, err := s.ports.FS.OpenRead(g.path) // Open would read ahead, and the scan could then not skip unwritten space
	if err != nil {
		return false, err
	}
	defer f.Close()
	b, readErr := readStart(f, min(size, format.FileHeaderBytes))
	h, err := format.ParseFileHeader(b)
	if err == nil {
		return true, g.acceptHeader(&h)
	}
	if readErr == nil {
		b, readErr = readStart(f, min(size, format.FileHeaderBytes+core.DiskAlignment))
	}
	if readErr != nil { // a later attempt may find the header intact
		return false, fmt.Errorf("%s: %w", g.path, readErr)
	}
	noFirstWrite := len(b) < format.FileHeaderBytes+2*format.FrameHeaderBytes ||
		format.AllZero(b[format.FileHeaderBytes:format.FileHeaderBytes+2*format.FrameHeaderBytes])
	if noFirstWrite {
		if zeros, readErr := zerosAfterHeader(f, size); readErr != nil {
			return false, fmt.Errorf("%s: %w", g.path, readErr)
		} else if zeros {
			r.blank = append(r.blank, g)
			return false, nil
		}
	}
	if h, ok, readErr := r.copiedHeader(g); readErr != nil {
		return false, readErr
	} else if ok {
		g.header = h
	} else if noFirstWrite {
		return false, fmt.Errorf("cannot recover segment %s: its header and first write are both corrupt, so the offsets of the remaining data are unknown: %w",
			g.path, err)
	} else {
		mark, markErr := format.ParseFrameHeader(b[format.FileHeaderBytes:])
		first, firstErr := format.ParseFrameHeader(b[format.FileHeaderBytes+format.FrameHeaderBytes:])
		if markErr != nil || firstErr != nil || mark.Kind != format.FrameWriteMark ||
			mark.Partition != g.log.id.Partition || !format.FrameIndexed(first.Kind) {
			return false, fmt.Errorf("%s: %w", g.path, err)
		}
		g.header.Salt = uint64(mark.AppendTime) ^ uint64(format.MarkSeal(0, format.FileHeaderBytes))
		g.header.BaseIndex = first.Index
	}
	s.log.Error(msgCorruptHeader, "file", g.path, "error", err)
	r.headersWritten++
	return true, g.header.Rewrite(s.ports.FS, g.path)
}

// removeBlank removes the segments that were only partly created.
func (r *recovery) removeBlank() error {
	s := r.store
	for _, g := range r.blank {
		s.log.Info("removing a segment that was only partly created", "file", g.path)
		if err := s.ports.FS.Remove(g.path); err != nil {
			return err
		}
		if err := s.ports.FS.SyncDir(g.dir()); err != nil {
			return err
		}
	}
	return nil
}

// readStart returns the first n bytes of a file.
func readStart(f core.File, n int64) ([]byte, error) {
	b := make([]byte, n)
	if got, err := f.ReadAt(b, 0); got < len(b) {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	return b, nil
}

// acceptHeader replaces the header that the segment's name implies with its file's header, if they match.
func (g *segment) acceptHeader(h *format.FileHeader) error {
	if h.Kind != format.FileSegment {
		return fmt.Errorf("%w: %s is not a segment (its file kind is %d)", format.ErrFileForeign, g.path, h.Kind)
	}
	if err := format.CheckOwner(h, &g.header); err != nil {
		return fmt.Errorf("%s: %w", g.path, err)
	}
	if h.BaseOffset != g.header.BaseOffset {
		return fmt.Errorf("%w: the name of %s does not match the base offset in its header (%d)",
			format.ErrFileForeign, g.path, h.BaseOffset)
	}
	if h.BaseIndex == 0 {
		return fmt.Errorf("%w: the header of %s has base index 0, but indexes begin at 1",
			format.ErrFileForeign, g.path)
	}
	g.header = *h
	return nil
}

// copiedHeader returns the copy of a segment's header that starts its index or state file. Unlike a
// write mark, the copy also records which segments a compacted one replaces. It fails if it finds no
// copy, and one of those files can't be read.
func (r *recovery) copiedHeader(g *segment) (h format.FileHeader, found bool, readErr error) {
	for _, extension := range []string{format.IndexExtension, format.StateExtension} {
		b, err := format.ReadFile(r.store.ports.FS, g.stem()+extension, format.StateFileBytesMax)
		if err != nil {
			if isFileError(format.IgnoreMissing(err)) {
				readErr = fmt.Errorf("%s: %w", g.stem()+extension, err)
			}
			continue
		}
		h, err := format.ParseFileHeader(b)
		if err == nil && format.CheckOwner(&h, &g.header) == nil && h.BaseOffset == g.header.BaseOffset && h.BaseIndex > 0 {
			h.Kind = format.FileSegment
			return h, true, nil
		}
	}
	return format.FileHeader{}, false, readErr
}

// zerosAfterHeader reports whether a segment file has only zeros after its header.
func zerosAfterHeader(f core.File, size int64) (bool, error) {
	var w format.ScanWindow
	w.Reset(f, size)
	for at := int64(format.FileHeaderBytes); at < size; at += format.ScanWindowBytes {
		if b, err := w.View(at, format.ScanWindowBytes); err != nil || !format.AllZero(b) {
			return false, err
		}
	}
	return true, nil
}
