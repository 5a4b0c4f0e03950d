//go:build !linux

package host

import (
	"errors"
	"time"
)

// Stolen is supported only on Linux.
func Stolen() (time.Duration, error) {
	return 0, errors.New("reading CPU steal requires Linux")
}
