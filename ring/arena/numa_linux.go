package arena

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// nodeSet is a bit mask of NUMA nodes.
type nodeSet [16]uint64

const nodeSetBits = 8 * unsafe.Sizeof(nodeSet{})

// placeNearCaller asks the kernel to take a mapping's pages from the NUMA node of the calling thread, if that is pinned.
// They would otherwise come from wherever the prefaulter runs. A failure only costs speed.
func placeNearCaller(bytes []byte) {
	var cpus unix.CPUSet
	if unix.SchedGetaffinity(0, &cpus) != nil || cpus.Count() != 1 {
		return
	}
	var policy, node uint32
	_, _, _ = unix.RawSyscall6(unix.SYS_GET_MEMPOLICY, uintptr(unsafe.Pointer(&policy)), 0, 0, 0, 0, 0)
	if policy != unix.MPOL_DEFAULT {
		return // the operator chose it
	}
	_, _, errno := unix.RawSyscall(unix.SYS_GETCPU, 0, uintptr(unsafe.Pointer(&node)), 0)
	if errno == 0 && uintptr(node) < nodeSetBits {
		var nodes nodeSet
		nodes[node/64] = 1 << (node % 64)
		mbind(bytes, unix.MPOL_PREFERRED, nodes)
	}
}

// mbind is a variable so that tests can replace it.
var mbind = func(bytes []byte, policy uintptr, nodes nodeSet) {
	_, _, _ = unix.Syscall6(unix.SYS_MBIND, uintptr(unsafe.Pointer(unsafe.SliceData(bytes))), uintptr(len(bytes)),
		policy, uintptr(unsafe.Pointer(&nodes)), nodeSetBits+1, 0)
}
