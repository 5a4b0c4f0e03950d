package posix

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/segment/disk/drive"
)

// Tests replace these system calls to record them.
var (
	fdatasync   = blockingFdatasync
	pwriteFlags = blockingPwritev2
)

// syncData is fdatasync. It flushes the data and the metadata needed to read it, such as the size,
// but not the timestamps.
func syncData(file *File) error {
	return file.wrapError("fdatasync", retryInterrupted(func() error { return fdatasync(file.fd) }))
}

// pwriteSync is pwrite with RWF_DSYNC.
func pwriteSync(fd int, buf []byte, offset int64) (int, error) {
	return pwriteFlags(fd, buf, offset, unix.RWF_DSYNC)
}

// findSyncRules inspects the file system and the drive of an open file or directory.
func findSyncRules(fd int, device uint64, options *DirOptions) (rules syncRules) {
	var system unix.Statfs_t
	if retryInterrupted(func() error { return unix.Fstatfs(fd, &system) }) == nil {
		switch uint32(system.Type) {
		case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC:
			// An old kernel or a sandbox rejects the call before it looks at the descriptor.
			_, err := pwriteSync(-1, nil, 0)
			rules.native = err == unix.EBADF
		case unix.OVERLAYFS_SUPER_MAGIC: // it passes fsyncs on, usually to ext4 or XFS
		default:
			return rules // a second fsync may not reach the drive: btrfs skips it for an unchanged file
		}
	}
	cache := options.Cache
	if cache == drive.Unknown {
		cache = drive.Inspect(os.DirFS("/"), fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device)))
	}
	rules.avoidFUA = cache.NeedsFlush(options.TrustFUA)
	return rules
}
