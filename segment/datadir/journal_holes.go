package datadir

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// holesError explains an error from fillHoles.
func holesError(name string, err error) error {
	if errors.Is(err, core.ErrDiskFull) {
		return fmt.Errorf("the journal file %s is sparse, and the disk has no room to fill it; make room for storage.journal-size per shard, and start the broker again: %w",
			name, err)
	}
	return fmt.Errorf("cannot fill the holes in the journal file %s: %w", name, err)
}

// fillHoles fills the holes in a journal file, such as those that a sparse copy leaves. A commit into a
// hole would fail on a full disk, and would not be durable without the file's metadata.
func (d *Dir) fillHoles(name string) error {
	f, err := d.journalFS.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	sparse, ok := f.(format.SparseFile)
	size, err := f.Size()
	if !ok || err != nil {
		return err
	}
	var buffer []byte
	for at := int64(0); at < size; {
		start, end, err := sparse.Extent(at)
		if err != nil || end <= at {
			break // the file system can't report holes
		}
		if start > at && buffer == nil {
			buffer = make([]byte, ZeroBytes)
		}
		// Writing back what the hole reads as does no harm if the file system reported it wrongly.
		if err := copyRange(f, f, at, start, buffer); err != nil {
			return err
		}
		at = end
	}
	if buffer == nil {
		return nil
	}
	return f.Sync()
}

// copyRange copies the bytes [start, end) of one file to the same position in another.
func copyRange(to, from core.File, start, end int64, buffer []byte) error {
	for at := start; at < end; at += int64(len(buffer)) {
		part := buffer[:min(int64(len(buffer)), end-at)]
		if _, err := from.ReadAt(part, at); err != nil {
			return err
		}
		if _, err := to.WriteAt(part, at); err != nil {
			return err
		}
	}
	return nil
}
