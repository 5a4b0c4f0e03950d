package posix

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

// reclaimed returns a directory with a file that is several reclaim steps long, plus a separate
// handle for inspecting the file after it is unlinked.
func reclaimed(t *testing.T, name string) (*Dir, *os.File) {
	t.Helper()
	dir, err := OpenDir(t.TempDir(), DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	schedule(dir)
	if err := os.MkdirAll(filepath.Join(dir.dir, filepath.Dir(name)), 0o777); err != nil {
		t.Fatal(err)
	}
	return dir, sized(t, filepath.Join(dir.dir, name), 3*reclaimBytesMin+1)
}

type stoppedClock struct{ core.Clock }

func (stoppedClock) Monotonic() int64 { return 1 }

func schedule(dir *Dir) {
	dir.FS().ScheduleDeletions(background.NewScheduler(time.Millisecond, stoppedClock{}, nil))
}

func sized(t *testing.T, path string, size int64) *os.File {
	t.Helper()
	file, err := os.Create(path)
	if err == nil {
		t.Cleanup(func() { _ = file.Close() })
		err = file.Truncate(size)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// until waits for a file to have a size.
func until(t *testing.T, file *os.File, want int64) {
	t.Helper()
	size := int64(-1)
	for deadline := time.Now().Add(30 *
		time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if info, err := file.Stat(); err != nil {
			t.Fatal(err)
		} else if size = info.Size(); size == want {
			return
		}
	}
	t.Fatalf("it has %d bytes; %d should be left", size, want)
}

// A large file's space is reclaimed in steps, no matter which call removed the file. The last part
// is freed when the file is closed.
func TestLargeFilesAreDeletedInSteps(t *testing.T) {
	for name, remove := range map[string]func(*Dir, string) error{
		"operation": func(f *Dir, path string) error {
			op := &core.DiskOp{Kind: core.DiskRemove, Path: path}
			f.Execute(op, nil)
			return op.Err
		},
		"remove": func(f *Dir, path string) error { return f.FS().Remove(path) },
		"remove all": func(f *Dir, path string) error {
			return f.FS().RemoveAll(filepath.Dir(path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, file := reclaimed(t, "a/b/c")
			if err := remove(dir, "a/b/c"); err != nil {
				t.Fatal(err)
			}
			if _, err := os.Lstat(filepath.Join(dir.dir, "a/b/c")); !os.IsNotExist(err) {
				t.Errorf("its name is still there: %v", err)
			}
			until(t, file, 1)
		})
	}
}

// A file with another hard link is not truncated, since a backup of the data directory may consist
// of hard links.
func TestHardLinksKeepTheirData(t *testing.T) {
	dir, file := reclaimed(t, "a")
	if err := os.Link(filepath.Join(dir.dir, "a"), filepath.Join(dir.dir, "b")); err != nil {
		t.Skip(err)
	}
	if err := dir.FS().Remove("a"); err != nil {
		t.Fatal(err)
	}
	if n := dir.reclaimer.queue.Len(); n > 0 || dir.reclaimer.running {
		t.Errorf("%d files wait to be cut shorter", n)
	}
	until(t, file, 3*reclaimBytesMin+1)
	if err := dir.FS().Remove("b"); err != nil {
		t.Fatal(err)
	}
	until(t, file, 1)
}

// The number of removed files held open is bounded, and a closed directory holds none.
func TestReclaimerIsBounded(t *testing.T) {
	dir, err := OpenDir(t.TempDir(), DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	schedule(dir)
	r := &dir.reclaimer
	r.running = true // keep the queue from being drained
	for i := range reclaimFilesMax + 10 {
		name := fmt.Sprint(i)
		file := sized(t, filepath.Join(dir.dir, name), reclaimBytesMin+1)
		if err := dir.FS().Remove(name); err != nil {
			t.Fatal(err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if n := r.queue.Len(); n != reclaimFilesMax || r.bytes != int64(n)*(reclaimBytesMin+1) {
		t.Errorf("%d files of %d bytes are held, %d of %d are allowed", n, r.bytes, reclaimFilesMax,
			reclaimBytesMin+1)
	}
	held := make([]*File, r.queue.Len())
	for i := range held {
		held[i] = r.queue.At(i).File
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	r.run()
	if n := r.queue.Len(); n != 0 || r.bytes != 0 || r.running {
		t.Errorf("%d files of %d bytes are held by a closed folder", n, r.bytes)
	}
	for _, file := range held {
		if err := unix.Fstat(file.FD(), new(unix.Stat_t)); file.FD() >= 0 && err == nil {
			t.Fatal("a file is still open")
		}
	}
}

// Removing a symbolic link does not touch its target.
func TestRemoveAllFollowsNoLink(t *testing.T) {
	dir, file := reclaimed(t, "real/a")
	if err := os.Symlink("real", filepath.Join(dir.dir, "link")); err != nil {
		t.Skip(err)
	}
	if err := dir.FS().RemoveAll("link"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(filepath.Join(dir.dir, "link")); !os.IsNotExist(err) {
		t.Errorf("the link is still there: %v", err)
	}
	if _, err := os.Lstat(filepath.Join(dir.dir, "real/a")); err != nil {
		t.Error(err)
	}
	until(t, file, 3*reclaimBytesMin+1)
}

// Under retention, data is deleted as fast as it is written. The backlog of files waiting to be
// freed must leave space for those writes.
func TestPressureOnDeletionsRisesWithTheirAgeAndSize(t *testing.T) {
	const backlog = 1 << 30
	r := reclaimer{bytes: backlog}
	for _, c := range []struct {
		waited time.Duration
		free   int64
		want   background.Pressure
	}{
		{reclaimTime, 100 * backlog, 0},
		{reclaimTime * 5 / 2, 100 * backlog, 0.5},
		{time.Hour, 100 * backlog, reclaimPressureMax},
		{0, 2 * backlog, 3.0 / 7},
		{0, backlog, reclaimPressureMax},
		{0, 0, reclaimPressureMax},
	} {
		if got := r.pressure(c.waited, c.free); got != c.want {
			t.Errorf("after %v with %d bytes free, the pressure is %v, want %v", c.waited, c.free, got, c.want)
		}
	}
}

func TestReplacedFileIsFreedInStepsUnlessItIsOpen(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can tell whether a file is open")
	}
	for open, want := range map[bool]int{true: 0, false: 1} {
		dir, file := reclaimed(t, "a")
		dir.reclaimer.running = true // keep the queue from being drained
		if sized(t, filepath.Join(dir.dir, "b"), 1); !open {
			_ = file.Close()
		}
		if err := dir.FS().Rename("b", "a"); err != nil || dir.reclaimer.queue.Len() != want {
			t.Errorf("open %v: error %v and %d files to free, want %d", open, err, dir.reclaimer.queue.Len(), want)
		}
		dir.reclaimer.run()
	}
}
