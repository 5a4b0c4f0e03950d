//go:build unix && !linux

package disk

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

var errUringLinux = errors.New("io_uring: available only on Linux")

func probeUring(core.DiskChoice) error { return errUringLinux }

func newUring(*posix.Dir, core.Waker, Limits) (core.DiskDriver, error) {
	return nil, errUringLinux
}
