package format

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// BlockError is a read error, and the position of the block that could not be read.
type BlockError struct {
	Position int64
	Err      error
}

func (e *BlockError) Error() string { return e.Err.Error() }

// Unwrap returns the read error.
func (e *BlockError) Unwrap() error { return e.Err }

// Uncacher is a file that can be read bypassing the page cache. Cached data proves nothing about
// the disk.
type Uncacher interface {
	// Uncache drops a range from the cache.
	Uncache(offset, length int64)
}

// UncacheFile drops a file from the page cache, if it can be opened.
func UncacheFile(files core.FS, name string) {
	f, err := files.OpenRead(name)
	if err != nil {
		return
	}
	defer f.Close()
	if u, ok := f.(Uncacher); ok {
		u.Uncache(0, 0) // the whole file
	}
}

// BlockReadable reports whether the disk can read the block at a position now.
func BlockReadable(r io.ReaderAt, position int64) bool {
	if u, ok := r.(Uncacher); ok {
		u.Uncache(position, core.DiskAlignment)
	}
	n, err := r.ReadAt(make([]byte, core.DiskAlignment), position)
	return err == nil || err == io.EOF && n > 0
}

// failedBlock is a block that a window could not read.
type failedBlock struct {
	position int64
	err      error // wraps ErrUnreadable, and a BlockError unless the block is missing
	missing  bool  // the disk works, but the file is too short
}

// failedBlocks is a set of blocks, in order of position.
type failedBlocks []failedBlock

// within returns the blocks that overlap [at, end).
func (f failedBlocks) within(at, end int64) failedBlocks {
	for len(f) > 0 && f[0].position+core.DiskAlignment <= at {
		f = f[1:]
	}
	for len(f) > 0 && f[len(f)-1].position >= end {
		f = f[:len(f)-1]
	}
	return f
}

func (f *failedBlocks) add(b failedBlock) {
	if before := f.within(0, b.position); len(f.within(b.position, b.position+1)) == 0 {
		*f = slices.Insert(*f, len(before), b)
	}
}

// view returns n bytes from a position. It substitutes zeros for the unreadable blocks that the scan may skip, and
// ends the scan at any other. The missing end of a truncated file is always skipped, because it won't come back.
func (s *Scanner) view(at int64, n int) []byte {
	b := s.window.viewWithZeros(at, n)
	for _, block := range s.window.failed.within(at, at+int64(len(b))) {
		switch {
		case s.err != nil:
		case !block.missing && !s.Skip.Covers(block.position):
			s.fail(block.err)
		case len(s.skipped) > ScanUnreadableMax:
			s.fail(fmt.Errorf("more than %d blocks are unreadable; last error: %w", ScanUnreadableMax, block.err))
		default:
			s.skipped.add(block)
		}
	}
	return b
}

// hasSkipped reports whether [at, end) overlaps a skipped block. A frame there is lost even if the zeros match its
// checksum. Otherwise it would leave no hole, and no check could confirm the bad sector.
func (s *Scanner) hasSkipped(at, end int64) bool { return len(s.skipped.within(at, end)) > 0 }

// blameSkipped makes a read error the cause of a hole, if the scan has skipped a block between the hole's start and end.
func (s *Scanner) blameSkipped(h *Hole, end int64) {
	if blocks := s.skipped.within(h.Start, end); len(blocks) > 0 && !errors.Is(h.Cause, ErrUnreadable) {
		h.Cause = blocks[0].err
	}
}

// Skipped returns the positions of the blocks that the scan has skipped after a disk error, in order.
func (s *Scanner) Skipped() (positions []int64) {
	for _, block := range s.skipped {
		if !block.missing {
			positions = append(positions, block.position)
		}
	}
	return positions
}

// SkipError returns the error of the first block that the scan has skipped, or nil if there is none.
func (s *Scanner) SkipError() error {
	if len(s.skipped) == 0 {
		return nil
	}
	return s.skipped[0].err
}

// FailsLocally reports whether the first unreadable block fails again, between two successful reads of the file's
// first or last block, and no skipped block recovers. It tells an outage of the whole disk from other errors, but doesn't confirm a bad sector.
// The missing end of a truncated file counts as local.
func (s *Scanner) FailsLocally() bool {
	w := &s.window
	i := slices.IndexFunc(w.failed, func(b failedBlock) bool { return !b.missing })
	if i < 0 {
		return len(w.failed) > 0
	}
	return slices.ContainsFunc([]int64{0, AlignUp(w.Size) - core.DiskAlignment}, func(other int64) bool {
		return BlockReadable(w.r, other) && !BlockReadable(w.r, w.failed[i].position) && BlockReadable(w.r, other)
	}) && !s.Recovers()
}

// Recovers reports whether a skipped block is readable after all. It tries each one twice in a row, because a disk
// that fails every second read would otherwise fail the same blocks in every check.
func (s *Scanner) Recovers() bool {
	w := &s.window
	return slices.ContainsFunc(w.failed, func(b failedBlock) bool {
		for try := 0; try < 2 && !b.missing; try++ {
			if BlockReadable(w.r, b.position) {
				return true
			}
		}
		return false
	})
}
