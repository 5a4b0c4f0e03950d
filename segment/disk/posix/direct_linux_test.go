package posix

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// Where the file system refuses O_DIRECT a file works through the page cache.
func TestDirectIOIsUnsupported(t *testing.T) {
	file, err := os.Open("/proc/self/status") // procfs has no O_DIRECT
	if err != nil {
		t.Skip(err)
	}
	defer file.Close()
	setDirect(&File{fd: int(file.Fd())})
	if flags, err := unix.FcntlInt(file.Fd(), unix.F_GETFL, 0); err != nil ||
		flags&unix.O_DIRECT != 0 {
		t.Fatalf("flags %#x, %v", flags, err)
	}
	if text, err := io.ReadAll(file); err != nil || len(text) == 0 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}

func TestAFileSystemWithoutDirectIOIsDetected(t *testing.T) {
	root, err := os.OpenRoot("/proc/self") // procfs has no O_DIRECT, and statx doesn't say so
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if err := directProblem(root, "status"); !errors.Is(err, unix.EINVAL) {
		t.Errorf("got %v, want EINVAL", err)
	}
}

func TestAFailedOpenIsNoLackOfDirectIO(t *testing.T) {
	for _, failures := range []int{1, directOpenAttempts} {
		attempts := 0
		_, err := openDirect("data", func() (*os.File, error) {
			if attempts++; attempts <= failures {
				return nil, unix.EIO
			}
			return nil, nil
		})
		if (err == nil) != (failures == 1) || err != nil && strings.Contains(err.Error(), "rejects") {
			t.Errorf("after %d I/O errors, got %v", failures, err)
		}
	}
}

func TestWritingZerosFallsBackToThePageCache(t *testing.T) {
	file := &File{fd: int(sized(t, filepath.Join(t.TempDir(), "a"), 0).Fd())}
	setDirect(file)
	const length = 100 // direct I/O rejects an unaligned write
	if err := writeZeros(file, 0, length); err != nil {
		t.Fatal(err)
	}
	if size, err := file.size(); err != nil || size != length {
		t.Errorf("size %d, error %v, want %d bytes", size, err, length)
	}
}

// Opening a journal file evicts it from the page cache. Segments stay cached for the next startup.
func TestOnlyOverwrittenFilesBypassThePageCache(t *testing.T) {
	dir, err := OpenDir(t.TempDir(), DirOptions{Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	page := os.Getpagesize()
	file := sized(t, filepath.Join(dir.dir, "a"), 0)
	if _, err := file.Write(make([]byte, page)); err != nil || file.Sync() != nil {
		t.Fatal("write and sync:", err)
	}
	mapped, err := unix.Mmap(int(file.Fd()), 0, page, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mapped)
	cached := func() bool {
		var resident byte
		if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])),
			uintptr(page), uintptr(unsafe.Pointer(&resident))); errno != 0 {
			t.Skip("mincore:", errno)
		}
		return resident&1 != 0
	}
	if _ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED); cached() {
		t.Skip("this file system lives in the page cache")
	}
	for _, length := range []int64{0, int64(page)} {
		if _, err := file.ReadAt(make([]byte, page), 0); err != nil {
			t.Fatal(err)
		}
		op := &core.DiskOp{Kind: core.DiskOpen, Path: "a", File: 1, Length: length}
		opened := dir.Execute(op, nil)
		if op.Err != nil {
			t.Fatal(op.Err)
		}
		if got := cached(); got != (length == 0) {
			t.Errorf("opened to write over %d bytes: cached is %v", length, got)
		}
		_ = opened.close()
	}
}

func TestOnlyADrainOfDirectWritesSkipsTheFile(t *testing.T) {
	for _, direct := range []bool{false, true} {
		dir, err := OpenDir(t.TempDir(), DirOptions{Lock: true, Direct: direct})
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		file := dir.Execute(&core.DiskOp{Kind: core.DiskCreate, Path: "a", File: 1}, nil)
		defer file.Close()
		for _, drain := range []bool{false, true} {
			op := &core.DiskOp{Kind: core.DiskSync, File: 1, Drain: drain}
			want := drain && dir.direct && file.rules.native
			if dir.Execute(op, file); op.Err != nil || (file.SyncFD(op) != file.FD()) != want {
				t.Errorf("direct %v, drain %v: error %v, want skipping to be %v", direct, drain, op.Err, want)
			}
		}
	}
}

// A drain in io_uring keeps its file open after the process has exited.
func TestADrainInFlightDoesNotKeepTheDirectoryLocked(t *testing.T) {
	path := t.TempDir()
	dir, err := OpenDir(path, DirOptions{Lock: true, Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	file := dir.Execute(&core.DiskOp{Kind: core.DiskCreate, Path: "a", File: 1}, nil)
	inFlight, err := unix.Dup(file.SyncFD(&core.DiskOp{Kind: core.DiskSync, Drain: true}))
	if err = errors.Join(err, file.Close(), dir.Close()); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inFlight)
	if dir, err = OpenDir(path, DirOptions{Lock: true}); err != nil {
		t.Fatal(err)
	}
	_ = dir.Close()
}
