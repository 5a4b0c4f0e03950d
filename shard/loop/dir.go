package loop

import (
	"log/slog"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk"
)

// DirDisks implements Disks on a local directory.
type DirDisks struct {
	Dir *disk.Dir
	// Log gets one warning if io_uring was wanted but is unavailable. It may be nil.
	Log *slog.Logger

	warned *sync.Once
}

// NewDirDisks returns the Disks for an open directory.
func NewDirDisks(dataDir *disk.Dir, log *slog.Logger) DirDisks {
	if err := dataDir.DirectErr(); err != nil && log != nil {
		log.Warn("direct I/O is unavailable; using the page cache, which is slower", "reason",
			err.Error())
	}
	return DirDisks{Dir: dataDir, Log: log, warned: new(sync.Once)}
}

// FS returns the directory's blocking file system.
func (d DirDisks) FS() core.FS { return d.Dir.FS() }

// Driver makes the calling thread's driver.
func (d DirDisks) Driver(waker core.Waker) (core.DiskDriver, error) {
	driver, choice, err := d.Dir.Driver(waker, disk.Limits{})
	if err == nil && choice.Unavailable != nil && d.Log != nil {
		d.warned.Do(func() {
			d.Log.Warn("io_uring is unavailable; using worker threads for disk I/O, which is slower",
				"reason", choice.Unavailable.Error())
		})
	}
	return driver, err
}
