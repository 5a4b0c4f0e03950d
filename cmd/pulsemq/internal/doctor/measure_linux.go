package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// The test file uses at most a quarter of the space above storage.min-free, so that a running
	// broker does not start to reject writes.
	testBytesMax = 256 * core.MiB
	testBytesMin = 16 * core.MiB

	writeBytes     = core.MiB
	writesInFlight = 4
	fsyncsMax      = 500

	// Each of the two measurements stops after testTime. A disk that needs longer than hangTime for
	// both is reported as hung.
	testTime = time.Second
	hangTime = 30 * time.Second
)

// disk holds the facts about the data directory or the journal directory.
type disk struct {
	dir      string // the directory, or its closest existing parent, without symbolic links
	exists   bool
	device   string // major:minor of its file system
	free     core.Size
	journals core.Size  // the size of the journals that it already has
	err      error      // why the directory is unusable
	direct   error      // why O_DIRECT was rejected
	speed    *DiskSpeed // nil after an error, or if there is too little free space
}

// inspectDisk measures the file system of the data directory, which need not exist yet. It creates
// no directory and opens no existing file.
func inspectDisk(dataDir string, minFree core.Size) (d disk) {
	if d.dir, d.exists, d.err = closestDir(dataDir); d.err != nil {
		return d
	}
	done := make(chan disk, 1)
	go func(d disk) {
		if d.exists {
			d.journals = journalBytes(os.DirFS(d.dir))
		}
		d.err = d.measure(minFree)
		done <- d
	}(d)
	select {
	case d = <-done:
	case <-time.After(hangTime):
		d.err = fmt.Errorf("test writes did not finish within %v", hangTime)
	}
	return d
}

// journalBytes returns the size of the journal files in a directory.
func journalBytes(dir fs.FS) (bytes core.Size) {
	names, _ := fs.Glob(dir, "layout-*/*/*") // the pattern is valid
	for _, name := range names {
		if info, err := fs.Stat(dir, name); err == nil {
			bytes += core.Size(info.Size())
		}
	}
	return bytes
}

// closestDir resolves a path, or its closest parent if the path does not exist.
func closestDir(path string) (dir string, exists bool, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return "", false, err
	}
	for dir = path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	exists = dir == path
	dir, err = filepath.EvalSymlinks(dir)
	return dir, exists, err
}

func (d *disk) measure(minFree core.Size) error {
	var stat unix.Statfs_t
	if err := unix.Statfs(d.dir, &stat); err != nil {
		return err
	}
	d.free = core.Size(stat.Bavail) * core.Size(stat.Bsize)
	var dir unix.Stat_t
	if err := unix.Stat(d.dir, &dir); err != nil {
		return err
	}
	d.device = fmt.Sprintf("%d:%d", unix.Major(dir.Dev), unix.Minor(dir.Dev))
	file, err := unnamedFile(d.dir)
	if err != nil {
		return err
	}
	defer file.Close()
	size := min(testBytesMax, (d.free-minFree)/4)
	if size < testBytesMin {
		return nil
	}
	// O_DIRECT needs aligned memory. Random data keeps a compressing file system from skipping work.
	block, err := unix.Mmap(-1, 0, int(writeBytes), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	defer unix.Munmap(block)
	_, _ = rand.NewChaCha8([32]byte{}).Read(block) // it never fails
	d.direct = enableDirectIO(file, block[:core.DiskAlignment])
	var speed DiskSpeed
	if speed.WriteMegabytesPerSecond, err = measureWrites(file, block, size); err != nil {
		return err
	}
	if speed.FsyncP50Millis, speed.FsyncMaxMillis, err = measureFsyncs(file, block); err != nil {
		return err
	}
	d.speed = &speed
	return nil
}

// unnamedFile creates a file without a name, so that the kernel frees it even after kill -9.
func unnamedFile(dir string) (*os.File, error) {
	file, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if !errors.Is(err, errors.ErrUnsupported) {
		return file, err
	}
	if file, err = os.CreateTemp(dir, ".pulsemq-doctor-"); err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// enableDirectIO turns on O_DIRECT and tries a write, because some file systems reject only that.
// After an error, the file uses the page cache.
func enableDirectIO(file *os.File, sector []byte) error {
	_, err := unix.FcntlInt(file.Fd(), unix.F_SETFL, unix.O_DIRECT)
	if err == nil {
		_, err = unix.Pwrite(int(file.Fd()), sector, 0)
	}
	if err != nil {
		_, _ = unix.FcntlInt(file.Fd(), unix.F_SETFL, 0) // if this fails, so does the next write
	}
	return err
}

// measureWrites writes to newly allocated space, as the broker does for segments, and includes the
// final fsync.
func measureWrites(file *os.File, block []byte, size core.Size) (mbPerSecond float64, err error) {
	// Without the allocation, some file systems run the writes one at a time. Others don't support it.
	_ = unix.Fallocate(int(file.Fd()), 0, 0, int64(size))
	var (
		next, written atomic.Int64
		writers       sync.WaitGroup
		errs          [writesInFlight]error
	)
	began, step := time.Now(), int64(len(block))
	for i := range errs {
		writers.Go(func() {
			for end := next.Add(step); end <= int64(size); end = next.Add(step) {
				_, errs[i] = file.WriteAt(block, end-step)
				if written.Add(step); errs[i] != nil || time.Since(began) > testTime {
					return
				}
			}
		})
	}
	writers.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		return 0, err
	}
	err = unix.Fdatasync(int(file.Fd()))
	return float64(written.Load()) / 1e6 / time.Since(began).Seconds(), err
}

// measureFsyncs overwrites one sector at a time and syncs it, as the broker does in its journal.
func measureFsyncs(file *os.File, block []byte) (p50Millis, maxMillis float64, err error) {
	var millis []float64
	for began := time.Now(); len(millis) == 0 ||
		len(millis) < fsyncsMax && time.Since(began) < testTime; {
		offset, start := len(millis)*core.DiskAlignment%len(block), time.Now()
		if _, err := file.WriteAt(block[:core.DiskAlignment], int64(offset)); err != nil {
			return 0, 0, err
		}
		if err := unix.Fdatasync(int(file.Fd())); err != nil {
			return 0, 0, err
		}
		millis = append(millis, 1000*time.Since(start).Seconds())
	}
	slices.Sort(millis)
	return millis[len(millis)/2], millis[len(millis)-1], nil
}
