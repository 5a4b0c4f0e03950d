package posix

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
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
	dir.reclaimer.fixedStep = true
	if err := os.MkdirAll(filepath.Join(dir.dir, filepath.Dir(name)), 0o777); err != nil {
		t.Fatal(err)
	}
	return dir, sized(t, filepath.Join(dir.dir, name), 3*reclaimStepBytes+1)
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
	until(t, file, 3*reclaimStepBytes+1)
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
	r := &dir.reclaimer
	r.running = true // keep the queue from being drained
	for i := range reclaimFilesMax + 10 {
		name := fmt.Sprint(i)
		file := sized(t, filepath.Join(dir.dir, name), reclaimStepBytes+1)
		if err := dir.FS().Remove(name); err != nil {
			t.Fatal(err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if n := r.queue.Len(); n != reclaimFilesMax || r.bytes != int64(n)*(reclaimStepBytes+1) {
		t.Errorf("%d files of %d bytes are held, %d of %d are allowed", n, r.bytes, reclaimFilesMax,
			reclaimStepBytes+1)
	}
	held := make([]*File, r.queue.Len())
	for i := range held {
		held[i] = *r.queue.At(i)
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

// The reclaimer speeds up to clear its backlog by the deadline, and never drops below the minimum
// rate.
func TestReclaimerHurries(t *testing.T) {
	for _, waiting := range []int64{4 * reclaimStepBytes, 1 << 30, 64 << 30, 1 << 40} {
		dir, err := OpenDir(t.TempDir(), DirOptions{})
		if err != nil {
			t.Fatal(err)
		}
		r := &dir.reclaimer
		r.running = true // keep the queue from being drained
		sized(t, filepath.Join(dir.dir, "a"), waiting)
		if err := dir.FS().Remove("a"); err != nil {
			t.Fatal(err)
		}
		all, most := time.Duration(0), time.Duration(reclaimStepBytes*int64(time.Second)/reclaimRateMin)
		for r.bytes >= reclaimStepBytes {
			rest, _ := r.stepInterval()
			r.recordFreed(reclaimStepBytes)
			if all += rest; rest > most {
				t.Fatalf("%d bytes wait: a step may take %v, and %v at most", waiting, rest, most)
			}
		}
		_, free, _ := dir.FS().Space()
		if allowed := reclaimTimeFor(waiting, 2*free); all > allowed+time.Second {
			t.Errorf("%d bytes take %v, allowed are %v", waiting, all, allowed)
		}
		_ = dir.Close()
		_ = r.next().close()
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
	until(t, file, 3*reclaimStepBytes+1)
}

func TestSlowStepsKeepTheRate(t *testing.T) {
	const planned = 10 * time.Millisecond
	for took, steps := range map[time.Duration]int64{
		planned / 2: 1, 5*planned - 1: 5, time.Minute: reclaimStepsMax,
	} {
		if got := stepAfter(took, planned); got != steps*reclaimStepBytes {
			t.Errorf("after %v the step is %d bytes, want %d steps", took, got, steps)
		}
	}
}

// Under retention, data is deleted as fast as it is written. The backlog of files waiting to be
// reclaimed must leave space for those writes.
func TestWaitingFilesDoNotFillASmallDisk(t *testing.T) {
	const buf, each = 12 << 30, 1 << 30 // spare space; bytes removed per second
	waiting := int64(0)
	for second := range 300 {
		if waiting += each; waiting >= buf {
			t.Fatalf("after %d s removed files hold all of %d bytes", second, buf)
		}
		waiting -= int64(float64(waiting) / reclaimTimeFor(waiting, buf-waiting).Seconds())
	}
}
