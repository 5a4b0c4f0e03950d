package thread

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// setName names the calling thread, unless it is the main thread, whose name is the process's. The
// name is only a diagnostic aid, so a failure is ignored.
func setName(name string) {
	if text, err := unix.BytePtrFromString(name); err == nil && unix.Gettid() != unix.Getpid() {
		_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_NAME, uintptr(unsafe.Pointer(text)), 0)
	}
}
