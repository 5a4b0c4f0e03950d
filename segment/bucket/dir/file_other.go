//go:build !linux

package dir

import "os"

// setDirect reports that direct I/O is unavailable.
func setDirect(_ *os.File, on bool) bool { return !on }

// sameDevice assumes that a file and a path are on different file systems.
func sameDevice(*os.File, string) bool { return false }
