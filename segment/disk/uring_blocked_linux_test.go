package disk

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
)

// unavailableEnv tells the test binary that it is the process without io_uring.
const unavailableEnv = "PULSEMQ_TEST_IOURING_REFUSED"

// When a seccomp filter blocks io_uring, as in containers, "auto" falls back to working worker
// threads and reports why, and "uring" returns an error.
func TestFallsBackWhenIOUringIsBlocked(t *testing.T) {
	t.Run("setup", func(t *testing.T) { testFallback(t, unix.SYS_IO_URING_SETUP) })
	t.Run("enter", func(t *testing.T) { testFallback(t, unix.SYS_IO_URING_ENTER) })
	t.Run("register", func(t *testing.T) { testFallback(t, unix.SYS_IO_URING_REGISTER) })
}

// The kernel can accept the probe and then reject a shard's larger ring.
func TestDirReportsWorkerThreadsIfIOUringFailsAfterTheProbe(t *testing.T) {
	if ranInChild(t) {
		return
	}
	dir, err := Open(t.TempDir(), Options{Driver: core.DiskAuto})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	dir.choice = Choice{Driver: core.DiskUring} // even on a host without io_uring
	blockSyscall(t, unix.SYS_IO_URING_SETUP)
	waker, err := ring.NewWaker()
	if err != nil {
		t.Fatal(err)
	}
	defer waker.Close()
	driver, _, err := dir.Driver(waker, Limits{})
	if err != nil {
		t.Fatal(err)
	}
	defer driver.Close()
	if c := dir.Choice(); c.Driver != core.DiskPosix || c.Unavailable == nil {
		t.Fatalf("got %+v, want posix and a reason", c)
	}
}

// ranInChild runs the test in a child process and returns true. In the child, it returns false.
func ranInChild(t *testing.T) bool {
	if os.Getenv(unavailableEnv) == "" {
		test := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
		test.Env = append(os.Environ(), unavailableEnv+"=1")
		out, err := test.CombinedOutput()
		if strings.Contains(string(out), "--- SKIP") {
			t.Skip("the process without io_uring could not be made: no seccomp here")
		}
		if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
			t.Fatalf("%v\n%s", err, out)
		}
		return true
	}
	return false
}

func testFallback(t *testing.T, blocked uint32) {
	if ranInChild(t) {
		return
	}
	_, unavailable := choose(core.DiskUring)
	blockSyscall(t, blocked)
	dir := t.TempDir()
	if blocked == unix.SYS_IO_URING_REGISTER && unavailable == nil {
		if _, err := choose(core.DiskUring); err != nil {
			t.Fatalf("uring must still start: %v", err)
		}
	} else if _, err := Open(dir, Options{Driver: core.DiskUring}); !errors.Is(err, unix.EPERM) ||
		!strings.Contains(err.Error(), "seccomp") {
		t.Fatalf("uring: %v", err)
	}
	directory, err := Open(dir, Options{Driver: core.DiskAuto})
	if err != nil {
		t.Fatal(err)
	}
	if c := directory.Choice(); c.Driver != core.DiskPosix || !errors.Is(c.Unavailable, unix.EPERM) {
		t.Fatalf("chose %+v", c)
	}
	waker, err := ring.NewWaker()
	if err != nil {
		t.Fatal(err)
	}
	driver, _, err := directory.Driver(waker, Limits{})
	if err != nil {
		t.Fatal(err)
	}
	op := &core.DiskOp{Kind: core.DiskCreate, Path: "a", Owner: ignore{}}
	if !driver.Submit(op) {
		t.Fatal("no room")
	}
	var out [1]*core.DiskOp
	for driver.Reap(out[:]) == 0 {
		waker.PrepareToPark()
		if err := driver.Park(-1); err != nil {
			t.Fatal(err)
		}
		waker.Unpark()
	}
	if op.Err != nil {
		t.Fatal(op.Err)
	}
	if err := driver.Close(); err != nil {
		t.Fatal(err)
	}
	if err := directory.Close(); err != nil {
		t.Fatal(err)
	}
}

type ignore struct{}

func (ignore) Complete(*core.DiskOp) {}

// blockSyscall permanently makes a system call fail with EPERM in the whole process.
func blockSyscall(t *testing.T, number uint32) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 0}, // the system call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jt: 0, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Skipf("no seccomp here: %v", err)
	}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Skipf("no seccomp here: %v", errno)
	}
}
