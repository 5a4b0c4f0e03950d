package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// lock locks a directory against other backups until the file is closed or the process exits. It
// relies on Windows refusing to remove an open file.
func lock(dir string) (*os.File, error) {
	name := filepath.Join(dir, "lock")
	_ = os.Remove(name)
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		err = fmt.Errorf("another backup is writing to %s", dir)
	}
	return f, err
}

// syncDir does nothing: Windows has no call for it.
func syncDir(string) error { return nil }
