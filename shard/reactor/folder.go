package reactor

import (
	"log/slog"
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk"
)

// FolderDisks implements Disks on a local directory.
type FolderDisks struct {
	Folder *disk.Folder
	Bounds disk.Bounds
	// Log gets one warning if io_uring was wanted but is unavailable. It may be nil.
	Log *slog.Logger

	warned *sync.Once
}

// NewFolderDisks returns the Disks for an open directory.
func NewFolderDisks(folder *disk.Folder, log *slog.Logger) FolderDisks {
	if err := folder.Cached(); err != nil && log != nil {
		log.Warn("direct I/O is unavailable; using the page cache, which is slower", "reason",
			err.Error())
	}
	return FolderDisks{Folder: folder, Log: log, warned: new(sync.Once)}
}

// FS returns the directory's blocking file system.
func (d FolderDisks) FS() core.FS { return d.Folder.FS() }

// Driver makes the calling thread's driver.
func (d FolderDisks) Driver(waker core.Waker) (core.DiskDriver, error) {
	driver, choice, err := d.Folder.Driver(waker, d.Bounds)
	if err == nil && choice.Refused != nil && d.Log != nil && d.warned != nil {
		d.warned.Do(func() {
			d.Log.Warn("io_uring cannot be used: worker threads do the disk's work, which is slower",
				"reason", choice.Refused.Error())
		})
	}
	return driver, err
}
