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

// Repin does nothing where threads cannot be pinned.
func Repin() (repinned, displaced int) { return 0, 0 }

// PlaceAll fails where threads cannot be pinned.
func PlaceAll([]int) error { return errors.ErrUnsupported }

func currentID() int { return 0 }

func place(int, []int) error { return errors.ErrUnsupported }

func cpuTime(int) time.Duration { return 0 }
