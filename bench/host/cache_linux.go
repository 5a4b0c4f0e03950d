package host

import (
	"os"

	"golang.org/x/sys/unix"
)

// dropCache evicts a file from the page cache.
func dropCache(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	fd := int(file.Fd())
	if err := unix.Fdatasync(fd); err != nil { // dirty pages cannot be evicted
		return err
	}
	return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
}
