package blocking

import (
	"runtime"
	"syscall"
	"testing"
	"unsafe"
)

var received [1]byte

// The only processor runs other goroutines and a collection while the call sleeps.
func TestOtherGoroutinesRunDuringABlockingCall(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var pipe [2]int
	if err := syscall.Pipe(pipe[:]); err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pipe[0])
	go func() {
		defer syscall.Close(pipe[1])
		runtime.GC()
		_, _ = syscall.Write(pipe[1], []byte{7})
	}()
	errno := Syscall6(syscall.SYS_READ, uintptr(pipe[0]), uintptr(unsafe.Pointer(&received)), 1,
		0, 0, 0)
	if errno != 0 || received[0] != 7 {
		t.Errorf("read %v: %v", received, errno)
	}
}
