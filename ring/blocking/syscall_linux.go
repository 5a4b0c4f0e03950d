package blocking

import (
	"runtime"
	"syscall"
	"unsafe"
)

// The runtime keeps these two functions available to other packages: go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// Syscall6 is like syscall.Syscall6. Memory that its arguments point to must be on the heap and
// kept alive. The stack must not grow between the two runtime calls.
//
//go:nosplit
//go:norace
func Syscall6(trap, a1, a2, a3, a4, a5, a6 uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(trap, a1, a2, a3, a4, a5, a6)
	exitsyscall()
	return errno
}

// SyscallPointer is like Syscall6, but its second argument can point to the stack, which doesn't move during the call.
//
//go:nosplit
//go:norace
func SyscallPointer(trap, a1 uintptr, a2 unsafe.Pointer, a3, a4, a5, a6 uintptr) (uintptr, syscall.Errno) {
	entersyscallblock()
	result, _, errno := syscall.RawSyscall6(trap, a1, uintptr(a2), a3, a4, a5, a6)
	exitsyscall()
	runtime.KeepAlive(a2)
	return result, errno
}
