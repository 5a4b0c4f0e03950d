package format

import (
	"fmt"
	"io"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// BlockError is a read error, and the position of the first block that a scan could not read.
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

// BlockReadable reports whether the disk can read the block at a position now.
func BlockReadable(r io.ReaderAt, position int64) bool {
	if u, ok := r.(Uncacher); ok {
		u.Uncache(position, core.DiskAlignment)
	}
	n, err := r.ReadAt(make([]byte, core.DiskAlignment), position)
	return err == nil || err == io.EOF && n > 0
}

// ReadError returns an ErrUnreadable if a block could not be read, and otherwise nil.
func (w *ScanWindow) ReadError() error {
	if w.Unreadable == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, w.Err)
}

// HasBadSector reports whether the first unreadable block fails again, between two successful reads
// of the file's first or last block. That distinguishes a bad sector from an outage of the disk.
// The missing end of a truncated file counts too, because waiting won't bring it back.
func (w *ScanWindow) HasBadSector() bool {
	if !w.diskFailed {
		return w.Unreadable > 0
	}
	return slices.ContainsFunc([]int64{0, AlignUp(w.Size) - core.DiskAlignment}, func(other int64) bool {
		return BlockReadable(w.r, other) && !BlockReadable(w.r, w.badFirst) && BlockReadable(w.r, other)
	})
}

// BlockRange has the positions of the first and the last block that a scan could not read.
type BlockRange struct{ First, Last int64 }

// Within reports whether both blocks are in the holes.
func (b BlockRange) Within(holes []Hole) bool {
	known := func(block int64) bool {
		return slices.ContainsFunc(holes, func(h Hole) bool { return h.Contains(block) })
	}
	return known(b.First) && known(b.Last)
}

// Contains reports whether a file position is in the hole.
func (h Hole) Contains(position int64) bool { return h.Start <= position && position < h.End }

// FailedBlocks returns the unreadable blocks if the disk has returned an error, and otherwise nil.
func (w *ScanWindow) FailedBlocks() *BlockRange {
	if !w.diskFailed {
		return nil
	}
	return &BlockRange{w.badFirst, w.BadLast}
}

// FailedOutside reports whether the disk returned an error for blocks that are not within the holes.
func (w *ScanWindow) FailedOutside(holes []Hole) bool {
	return w.diskFailed && !w.FailedBlocks().Within(holes)
}
