//go:build linux

package uring

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// registerWorkerAffinity is IORING_REGISTER_IOWQ_AFF, from Linux 5.14.
const registerWorkerAffinity = 17

// PlaceWorkers sets the CPUs of the kernel's io-wq threads, which run fsyncs and other operations that
// may block. It affects only threads that start later, so call it before the first operation.
func (d *Driver) PlaceWorkers(cpus []int) error {
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	if _, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(d.kernel.fd), registerWorkerAffinity,
		uintptr(unsafe.Pointer(&set)), unsafe.Sizeof(set), 0, 0); errno != 0 {
		return errno
	}
	return nil
}
