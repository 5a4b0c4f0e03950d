package posix

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// zeros is written where a file system can't preallocate space. It is aligned for direct I/O and is
// never modified.
var zeros = func() []byte {
	const size = 1 << 20
	raw := make([]byte, size+core.DiskAlignment)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(raw))) % core.DiskAlignment
	return raw[skip : skip+size : skip+size]
}()

// writeZeros fills [offset, offset+length).
func writeZeros(file *File, offset, length int64) error {
	for length > 0 {
		n, err := write(pwrite, file.fd, zeros[:min(length, int64(len(zeros)))], offset)
		if err != nil {
			return file.wrapError("write", err)
		}
		offset += int64(n)
		length -= int64(n)
	}
	return nil
}

// unsupported reports whether an error means that the file system does not support the call.
func unsupported(err error) bool {
	return err == unix.EOPNOTSUPP || err == unix.ENOSYS || err == unix.EINVAL || err == unix.ENOTSUP
}
