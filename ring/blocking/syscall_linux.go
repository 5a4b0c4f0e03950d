package blocking

import (
	"syscall"
	_ "unsafe" // for linkname
)

// The runtime keeps these two for packages outside it: go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// Syscall6 is syscall.Syscall6. What its arguments point to has to be on the heap and kept alive.
// Between the runtime's two calls the stack must not grow.
//
//go:nosplit
//go:norace
func Syscall6(trap, a1, a2, a3, a4, a5, a6 uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(trap, a1, a2, a3, a4, a5, a6)
	exitsyscall()
	return errno
}
