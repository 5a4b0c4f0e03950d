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
	from, to = from&^(core.DiskAlignment-1), format.AlignUp(to)
	size, err := f.Size()
	if err != nil {
		return err
	}
	to = min(to, size&^(core.DiskAlignment-1))
	if from >= to {
		return nil
	}
	b := core.HeapSlabs{}.Get(int(min(rewriteRangeBytes, to-from))).Bytes
	for at := from; at < to; {
		part := b[:min(int64(len(b)), to-at)]
		if n, err := f.ReadAt(part, at); n < len(part) {
			return fmt.Errorf("recovery cannot read the end of the file: %w",
				err)
		}
		if _, err := f.WriteAt(part, at); err != nil {
			return fmt.Errorf("recovery cannot rewrite the end of the file to make it durable: %w", err)
		}
		at += int64(len(part))
	}
	return nil
}
