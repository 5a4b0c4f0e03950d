package arena

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPinnedThreadPrefersItsOwnNUMANode(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 1023
	for !allowed.IsSet(cpu) {
		cpu--
	}
	one.Set(cpu)
	if err := unix.SchedSetaffinity(0, &one); err != nil {
		t.Fatal(err)
	}
	want := nodeSet{1} // a kernel without NUMA lists no nodes
	for node := range 64 {
		if _, err := os.Stat(fmt.Sprintf("/sys/devices/system/cpu/cpu%d/node%d", cpu, node)); err == nil {
			want[0] = 1 << node
		}
	}
	l, calls, original := newLocal(t, 4*blockBytes), 0, mbind
	defer func() { mbind = original }()
	mbind = func(bytes []byte, policy uintptr, nodes nodeSet) {
		if calls++; len(bytes) != 4*blockBytes || policy != unix.MPOL_PREFERRED || nodes != want {
			t.Errorf("%d bytes get policy %d for the nodes %v, want %v", len(bytes), policy, nodes, want)
		}
	}
	l.KeepReady(func() int64 { return 2 * blockBytes })
	if l.Shrink(1e9); calls != 1 {
		t.Errorf("mbind was called %d times", calls)
	}
}
