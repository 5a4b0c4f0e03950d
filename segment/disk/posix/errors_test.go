package posix

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

func TestFullDiskIsReported(t *testing.T) {
	op := &core.DiskOp{Kind: core.DiskWrite, File: 3, Offset: 4096}
	for _, number := range []unix.Errno{unix.ENOSPC, unix.EDQUOT} {
		if err := WrapError(op, number); !errors.Is(err, core.ErrDiskFull) ||
			!errors.Is(err, number) {
			t.Errorf("%v: %v", number, err)
		}
	}
	if err := WrapError(op, unix.EIO); errors.Is(err, core.ErrDiskFull) ||
		!errors.Is(err, unix.EIO) {
		t.Errorf("EIO: %v", err)
	}
	if WrapError(op, nil) != nil || WrapError(op, core.ErrShortWrite) != core.ErrShortWrite {
		t.Error("success or a short write was wrapped")
	}
}

// If the file system cannot preallocate, zeros are written instead.
func TestWriteZeros(t *testing.T) {
	dir, err := OpenDir(t.TempDir(), DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	file, err := dir.FS().Create("a")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	const size = 5 << 19 // more than one buffer of zeros
	buf := make([]byte, size)
	for i := range buf {
		buf[i] = 1
	}
	if _, err := file.WriteAt(buf, 0); err != nil {
		t.Fatal(err)
	}
	if err := writeZeros(file.(*File), 1, size-2); err != nil {
		t.Fatal(err)
	}
	if _, err := file.ReadAt(buf, 0); err != nil {
		t.Fatal(err)
	}
	for i, b := range buf {
		if want := i == 0 || i == size-1; (b == 1) != want {
			t.Fatalf("byte %d is %d", i, b)
		}
	}
}

// An operation that keeps failing with a transient error eventually gives up; otherwise it would
// block its worker, and shutdown, forever. Progress resets the retry count.
func TestAttemptsAreBounded(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	calls := 0
	never := func(int, []byte, int64) (int, error) { calls++; return 0, unix.EAGAIN }
	slow := func(_ int, b []byte, _ int64) (int, error) {
		if calls++; calls%3 != 0 {
			return 0, unix.EINTR
		}
		return min(len(b), core.DiskAlignment), nil
	}
	for name, move := range map[string]func(ioFunc, int, []byte, int64) (int, error){"read": read,
		"write": write} {
		calls = 0
		if n, err := move(never, int(file.Fd()), make([]byte, core.DiskAlignment),
			0); err != unix.EAGAIN || n != 0 || calls != triesMax+1 {
			t.Errorf("%s: %d bytes, %v after %d attempts", name, n, err, calls)
		}
		calls = 0
		const pages = triesMax
		if n, err := move(slow, int(file.Fd()), make([]byte, pages*core.DiskAlignment),
			0); err != nil || n != pages*core.DiskAlignment {
			t.Errorf("%s: %d bytes, %v of one that gets on slowly", name, n, err)
		}
	}
}
