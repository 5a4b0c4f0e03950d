//go:build linux

package uring_test

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/disk/uring"
)

const crashEnv = "URING_TEST_CRASH_IN"

// crash locks a directory and kills the process. Its ring lives on, as it does while a slow disk has its writes,
// until standard input ends.
func crash(t *testing.T, path string) {
	runtime.LockOSThread()
	waker, err := ring.NewWaker()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := posix.OpenDir(path, posix.DirOptions{Lock: true, Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	driver, err := uring.New(dir, waker, uring.Defaults)
	if err != nil {
		t.Fatal(err)
	}
	survivor := exec.Command("cat")
	survivor.Stdin, survivor.ExtraFiles = os.Stdin, []*os.File{os.NewFile(uintptr(driver.RingFD()), "ring")}
	if err := survivor.Start(); err != nil {
		t.Fatal(err)
	}
	_ = unix.Kill(os.Getpid(), unix.SIGKILL)
	runtime.KeepAlive(dir)
	runtime.KeepAlive(survivor)
}

func TestRestartWaitsForTheWritesOfACrashedProcess(t *testing.T) {
	if path := os.Getenv(crashEnv); path != "" {
		crash(t, path)
	}
	if err := uring.Probe(); err != nil {
		t.Skipf("this kernel refuses it: %v", err)
	}
	path := t.TempDir()
	input, writes, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	defer writes.Close()
	crashed := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	crashed.Env, crashed.Stdin = append(os.Environ(), crashEnv+"="+path), input
	if out, err := crashed.CombinedOutput(); err == nil || crashed.ProcessState.Exited() {
		t.Fatalf("the process was not killed: %v\n%s", err, out)
	}

	opened := make(chan error, 1)
	go func() {
		dir, err := posix.OpenDir(path, posix.DirOptions{Lock: true})
		if err == nil {
			err = dir.Close()
		}
		opened <- err
	}()
	select {
	case err := <-opened:
		t.Fatalf("OpenDir returned %v while the old ring could still write", err)
	case <-time.After(200 * time.Millisecond):
	}
	writes.Close()
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
}
