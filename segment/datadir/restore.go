package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// restoreMarker is an empty file that exists while a restore from the bucket fills the directory.
// It is the first file that a restore writes and the last one that it removes.
const restoreMarker = "restore-unfinished"

var (
	// ErrRestoreUnfinished keeps a broker from serving a directory that lacks some of its partitions.
	ErrRestoreUnfinished = errors.New("a restore into this directory did not finish: run pulsemq remote restore again")

	// ErrNotEmpty rejects a restore into a directory that may hold a broker's data.
	ErrNotEmpty = errors.New("the data directory is not empty")
)

func checkRestoreFinished(files core.FS) error {
	unfinished, err := format.FileExists(files, restoreMarker)
	if unfinished {
		return ErrRestoreUnfinished
	}
	return err
}

// CheckRestorable returns an error unless the directory is empty or was left by an unfinished
// restore. It returns the cluster ID that such a restore had chosen, or "". It changes nothing.
func CheckRestorable(files core.FS) (unfinished string, _ error) {
	if err := checkRestoreFinished(files); errors.Is(err, ErrRestoreUnfinished) {
		_, unfinished, _ = format.ReadIdentity(files) // the restore may have stopped before it chose one
		return unfinished, nil
	} else if err != nil {
		return "", err
	}
	entries, err := files.List(".")
	for _, e := range entries {
		// A single broker's default bucket is inside its data directory.
		if e.Name != core.RemoteDir && e.Name != "lost+found" && e.Name != "LOCK" {
			return "", fmt.Errorf("%w (it contains %s): restore into an empty or new directory",
				ErrNotEmpty, core.Quote(e.Name))
		}
	}
	return "", err
}

// BeginRestore creates a data directory with a new cluster ID, which Open refuses until
// FinishRestore is called. It discards whatever an unfinished restore has left.
func BeginRestore(files core.FS, o Options) (*Dir, error) {
	if _, err := CheckRestorable(files); err != nil {
		return nil, err
	}
	marker, err := files.Create(restoreMarker)
	if err == nil {
		err = errors.Join(marker.Sync(), marker.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err := files.SyncDir("."); err != nil {
		return nil, err
	}
	if err := removeRestored(files); err != nil {
		return nil, err
	}
	return open(files, o)
}

// FinishRestore lets a broker open the directory. Everything in it must be durable.
func FinishRestore(files core.FS) error {
	if err := files.Remove(restoreMarker); err != nil {
		return err
	}
	return files.SyncDir(".")
}

func removeRestored(files core.FS) error {
	return errors.Join(files.RemoveAll(format.TopicsDir), files.RemoveAll(format.MetaDir),
		removeLayouts(files, 0), files.SyncDir("."))
}
