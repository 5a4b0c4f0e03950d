package segment

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// rewriteRangeBytes is how much is read and written at a time.
const rewriteRangeBytes = 1 << 20

// rewriteRange rewrites a range of a file in place, so that the next fsync covers it.
//
// Startup may find frames with no evidence that they were fsynced. After a failed fsync, the kernel
// may mark their pages clean and keep serving them from the page cache. Another process's fsync
// would then succeed for data that never reached the disk. Rewriting the same bytes is harmless if
// they did.
func rewriteRange(f core.File, from, to int64) error {
	for from &^= core.DiskAlignment - 1; from < to; from += rewriteRangeBytes {
		if err := rewriteVerified(f, from, min(from+rewriteRangeBytes, to), nil); err != nil {
			return err
		}
	}
	return nil
}

// rewriteVerified is rewriteRange with a single read. Unless verify is nil, it first gets the bytes and their position.
func rewriteVerified(f core.File, from, to int64, verify func(b []byte, start int64) error) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	from, to = from&^(core.DiskAlignment-1), min(format.AlignUp(to), size)
	if from >= to {
		return nil
	}
	b := make([]byte, to-from)
	if n, err := f.ReadAt(b, from); n < len(b) {
		return fmt.Errorf("recovery cannot read the end of the file: %w", err)
	}
	if verify != nil {
		if err := verify(b, from); err != nil {
			return err
		}
	}
	if _, err := f.WriteAt(b[:len(b)&^(core.DiskAlignment-1)], from); err != nil {
		return fmt.Errorf("recovery cannot rewrite the end of the file to make it durable: %w", err)
	}
	return nil
}
