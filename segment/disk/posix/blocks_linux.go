package posix

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

const (
	noCopyOnWrite = 0x00800000 // FS_NOCOW_FL

	zfsMagic      = 0x2fc12fc1
	bcachefsMagic = 0xca451a4e
)

// OwnBlocks ensures that overwriting a file needs no new space. It disables copy-on-write for an
// empty file, and unshares blocks shared with a reflink copy or a snapshot. core.ErrDiskCopyOnWrite
// means that this file can't be overwritten in place, although a new file might.
func (s FS) OwnBlocks(path string) error {
	file, err := s.dir.open(path, os.O_RDWR, false)
	if err != nil {
		return translateError(err)
	}
	defer file.close()
	size, err := file.size()
	if err != nil {
		return translateError(err)
	}
	var system unix.Statfs_t
	if err := retryInterrupted(func() error { return unix.Fstatfs(file.fd, &system) }); err != nil {
		return translateError(file.wrapError("fstatfs", err))
	}
	switch uint32(system.Type) {
	case unix.BTRFS_SUPER_MAGIC:
		return translateError(file.disableCopyOnWrite(size))
	case zfsMagic, bcachefsMagic:
		return core.ErrDiskCopyOnWrite
	}
	if size == 0 || !file.shared() {
		// Skip the unshare call: it needs free space for the whole range, even where nothing is
		// shared.
		return nil
	}
	err = retryInterrupted(func() error {
		return unix.Fallocate(file.fd, unix.FALLOC_FL_UNSHARE_RANGE, 0, size)
	})
	if err != nil && unsupported(err) {
		return core.ErrDiskCopyOnWrite
	}
	return translateError(file.wrapError("unshare", err))
}

// disableCopyOnWrite makes btrfs overwrite a file's blocks in place. This can be set only on an
// empty file.
func (f *File) disableCopyOnWrite(size int64) error {
	flags, err := unix.IoctlGetInt(f.fd, unix.FS_IOC_GETFLAGS)
	if err != nil {
		return f.wrapError("get flags", err)
	}
	if size == 0 {
		return f.wrapError("set flags", unix.IoctlSetPointerInt(f.fd, unix.FS_IOC_SETFLAGS,
			flags|noCopyOnWrite))
	}
	if flags&noCopyOnWrite == 0 || f.shared() {
		return core.ErrDiskCopyOnWrite
	}
	return nil
}

// extentMap is the kernel's struct fiemap.
type extentMap struct {
	start, length uint64
	flags         uint32
	mapped, count uint32
	_             uint32
	extents       [64]struct {
		logical, physical, length uint64
		_                         [2]uint64
		flags                     uint32
		_                         [3]uint32
	}
}

const (
	extentMapIoctl = 0xc020660b // FS_IOC_FIEMAP
	extentIsLast   = 0x0001
	extentIsShared = 0x2000
)

// shared reports whether the file shares any blocks with another file.
func (f *File) shared() bool {
	m := extentMap{}
	for at := uint64(0); ; {
		m.start, m.length, m.count = at, ^uint64(0)-at, uint32(len(m.extents))
		if _, _, errno := syscall.Syscall(unix.SYS_IOCTL, uintptr(f.fd), extentMapIoctl,
			uintptr(unsafe.Pointer(&m))); errno != 0 || m.mapped == 0 {
			return false
		}
		for _, e := range m.extents[:m.mapped] {
			if e.flags&extentIsShared != 0 {
				return true
			}
			if e.flags&extentIsLast != 0 {
				return false
			}
			at = e.logical + e.length
		}
	}
}
