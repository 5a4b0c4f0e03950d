//go:build unix

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// lock locks a directory against other backups until the file is closed or the process exits.
func lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("another backup is writing to %s: %w", dir, err)
	}
	return f, nil
}

func syncDir(dir string) error { return core.SyncPath(dir) }
