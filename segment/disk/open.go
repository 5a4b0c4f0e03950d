package disk

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// Limits sets the limits of a shard's driver. Zero fields use the defaults.
type Limits = posix.DriverOptions

// Options controls how a data directory is accessed.
type Options struct {
	// Driver is the setting storage.disk.
	Driver core.DiskChoice
	// TrustFUA is the setting storage.trust-fua.
	TrustFUA bool
}

// Dir is an open data directory.
type Dir struct {
	posix   *posix.Dir
	wanted  core.DiskChoice
	choice  Choice
	options posix.DirOptions // for the journal directories too

	journalDirs map[string]*posix.Dir // by path

	fallback atomic.Pointer[Choice] // set by the first shard whose ring the kernel rejects
}

// Open opens and locks a broker's data directory, creating it if it is missing. The error wraps
// posix.ErrLocked if another process holds the lock.
func Open(dir string, o Options) (*Dir, error) {
	choice, err := choose(o.Driver)
	if err != nil {
		return nil, err
	}
	options := posix.DirOptions{Create: true, Lock: true, Direct: true, TrustFUA: o.TrustFUA}
	directory, err := posix.OpenDir(dir, options)
	if err != nil {
		return nil, err
	}
	return &Dir{posix: directory, wanted: o.Driver, choice: choice, options: options}, nil
}

// choose selects the driver to use for the requested one.
func choose(wanted core.DiskChoice) (Choice, error) {
	switch wanted {
	case core.DiskPosix:
		return Choice{Driver: core.DiskPosix}, nil
	case core.DiskAuto, core.DiskUring:
		err := probeUring(wanted)
		switch {
		case err == nil:
			return Choice{Driver: core.DiskUring}, nil
		case wanted == core.DiskUring:
			return Choice{}, fmt.Errorf("disk driver uring: %w; allow io_uring, or choose auto or posix",
				err)
		}
		return Choice{Driver: core.DiskPosix, Unavailable: err}, nil
	}
	panic("assertion failed: a disk driver is auto, uring or posix")
}

// Choice returns the driver that shards get. Once the kernel has rejected any shard's ring, it
// returns that shard's fallback, even though other shards may use io_uring.
func (f *Dir) Choice() Choice {
	if fallback := f.fallback.Load(); fallback != nil {
		return *fallback
	}
	return f.choice
}

// DirectErr returns the reason files use the page cache instead of direct I/O, or nil.
func (f *Dir) DirectErr() error { return f.posix.DirectErr() }

// AvoidsFUA reports whether the broker adds flushes on the drive of the data or of the journal, so as not to
// rely on FUA.
func (f *Dir) AvoidsFUA() bool {
	avoids := f.posix.AvoidsFUA()
	for _, dir := range f.journalDirs {
		avoids = avoids || dir.AvoidsFUA()
	}
	return avoids
}

// FS returns the blocking view of the directory.
func (f *Dir) FS() core.FS { return f.posix.FS() }

// Driver creates a driver for the calling thread. That thread must be locked to its goroutine
// (runtime.LockOSThread) and must make all later calls to the driver. It must call
// waker.PrepareToPark before it sleeps in Park.
func (f *Dir) Driver(waker core.Waker, bounds Limits) (core.DiskDriver, Choice, error) {
	bounds.OpsMax = cmp.Or(bounds.OpsMax, posix.DriverDefaults.OpsMax)
	bounds.FilesMax = cmp.Or(bounds.FilesMax, posix.DriverDefaults.FilesMax)
	bounds.Workers = cmp.Or(bounds.Workers, posix.DriverDefaults.Workers)
	choice := f.choice
	if choice.Driver == core.DiskUring {
		driver, err := newUring(f.posix, waker, bounds)
		if err == nil {
			return driver, choice, nil
		}
		if f.wanted == core.DiskUring {
			return nil, choice, err
		}
		choice = Choice{Driver: core.DiskPosix, Unavailable: err}
		f.fallback.CompareAndSwap(nil, &choice)
	}
	return posix.NewDriver(f.posix, waker, bounds), choice, nil
}

// Close releases the lock. The drivers must be closed first.
func (f *Dir) Close() error { return errors.Join(f.closeJournalDirs(""), f.posix.Close()) }
