//go:build !linux

package thread

import (
	"errors"
	"time"
)

// CanPin is true if this platform supports Pin.
const CanPin = false

// Pin fails where threads cannot be pinned.
func Pin(int) error { return errors.ErrUnsupported }

// PlaceUnpinned fails where threads cannot be pinned.
func PlaceUnpinned([]int) error { return errors.ErrUnsupported }

// UnpinnedTime returns 0 where threads cannot be pinned.
func UnpinnedTime() time.Duration { return 0 }
