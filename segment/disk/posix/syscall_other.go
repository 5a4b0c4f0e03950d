//go:build unix && !linux

package posix

import "golang.org/x/sys/unix"

func pread(fd int, buf []byte, offset int64) (int, error) { return unix.Pread(fd, buf, offset) }

func pwrite(fd int, buf []byte, offset int64) (int, error) { return unix.Pwrite(fd, buf, offset) }

// pwritev writes only the first buffer. Writes go to the page cache here, so combining them gains little.
func pwritev(fd int, buffers [][]byte, offset int64) (int, error) {
	return pwrite(fd, buffers[0], offset)
}
