//go:build unix && !linux

package posix

import (
	"os"

	"golang.org/x/sys/unix"
)

const openDirFlag = unix.O_DIRECTORY

// setDirect does nothing: there is no O_DIRECT here.
func setDirect(*File) {}

// uncache does nothing: without O_DIRECT, cached pages do no harm.
func uncache(*File, int64) {}

// directProblem always returns nil.
func directProblem(*os.Root, string) error { return nil }

// disableReadahead does nothing: readahead advice is not portable.
func disableReadahead(*File) {}

// syncData also flushes the drive's cache. On macOS fsync alone does not, and os.File.Sync handles
// that.
func syncData(file *File) error { return file.owner.Sync() }

// findSyncRules returns no special rules: there is no RWF_DSYNC here, and syncData ends with a flush.
func findSyncRules(int, uint64, *DirOptions) syncRules { return syncRules{} }

// pwriteSync is never called here.
func pwriteSync(int, []byte, int64) (int, error) { return 0, unix.ENOSYS }

// onlyDescriptor returns false: there is no way to tell here.
func onlyDescriptor(*File) bool { return false }

// allocate writes the zeros: there is no call that both reserves and zeroes.
func allocate(file *File, offset, length int64) error {
	return writeZeros(file, offset, length)
}

// waitReadable waits until fd is readable or the timeout passes. poll takes milliseconds, so the
// timeout is rounded up to keep the loop from spinning.
func waitReadable(fd int, timeout int64) error {
	fds := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	limit := -1
	if timeout >= 0 {
		limit = int((timeout + 999_999) / 1_000_000)
	}
	_, err := unix.Poll(fds[:], limit)
	if err == unix.EINTR {
		return nil // Park is allowed to return early
	}
	return err
}

// blockUnit returns the unit of Statfs block counts.
func blockUnit(stat *unix.Statfs_t) int64 { return int64(stat.Bsize) }
