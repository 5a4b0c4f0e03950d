//go:build linux

package uring_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/segment/disk/disktest"
	"github.com/pulsemq/pulsemq/segment/disk/drive"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/disk/uring"
)

func open(direct bool) func(testing.TB) disktest.Disk {
	return openWith(posix.DirOptions{Lock: true, Direct: direct})
}

func openWith(options posix.DirOptions) func(testing.TB) disktest.Disk {
	return func(t testing.TB) disktest.Disk {
		if err := uring.Probe(); err != nil {
			t.Skipf("this kernel refuses it: %v", err)
		}
		runtime.LockOSThread() // never unlocked: the thread ends with the test's goroutine
		waker, err := ring.NewWaker()
		if err != nil {
			t.Fatal(err)
		}
		dir, err := posix.OpenDir(t.TempDir(), options)
		if err != nil {
			t.Fatal(err)
		}
		driver, err := uring.New(dir, waker, uring.Options{
			OpsMax: disktest.OpsMax, FilesMax: disktest.FilesMax, Workers: 2,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if driver.Pending() == 0 {
				_ = driver.Close()
			}
			_ = dir.Close()
			_ = waker.Close()
		})
		return disktest.Disk{Driver: driver, FS: dir.FS(), Waker: waker}
	}
}

func TestConformance(t *testing.T) { disktest.Run(t, open(true)) }

// Older kernels get a ring with fewer setup flags, which delivers completions differently.
func TestConformanceOfOlderSetups(t *testing.T) {
	for first := 1; first < uring.Setups(); first++ {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			defer uring.FromSetup(first)()
			disktest.Run(t, open(true))
		})
	}
}

func TestConformanceBuffered(t *testing.T) { disktest.Run(t, open(false)) }

func TestConformanceWithExtraFlushes(t *testing.T) {
	disktest.Run(t, openWith(posix.DirOptions{Lock: true, Direct: true, Cache: drive.WriteBackFUA}))
}
