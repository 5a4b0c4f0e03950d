package disk

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
	"github.com/pulsemq/pulsemq/segment/disk/uring"
)

func probeUring(wanted core.DiskChoice) error {
	err := uring.Probe()
	if wanted == core.DiskUring && errors.Is(err, uring.ErrNoLock) {
		return nil // the operator chose io_uring, and earlier releases start in such a sandbox
	}
	return err
}

func newUring(dir *posix.Dir, waker core.Waker, bounds Limits) (core.DiskDriver, error) {
	options := uring.Defaults
	options.OpsMax, options.FilesMax = bounds.OpsMax, bounds.FilesMax
	return uring.New(dir, waker, options)
}
