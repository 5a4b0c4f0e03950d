package core

import (
	"errors"
	"io"
	"os"
)

// FS is a blocking interface to a data directory, for startup, recovery, worker jobs and offline
// tools. A shard never calls it while serving. Paths are relative to the data directory, with '/'
// as separator.
type FS interface {
	// Open opens an existing file; it wraps fs.ErrNotExist when there is none.
	Open(path string) (File, error)
	// OpenRead is Open for reading only.
	OpenRead(path string) (File, error)
	// Create makes a new file; it wraps fs.ErrExist when there is one.
	Create(path string) (File, error)
	// MakeDir creates the directory and any missing parents. It succeeds if the directory exists.
	MakeDir(path string) error
	Remove(path string) error
	// RemoveAll removes path and everything under it. It succeeds if path does not exist.
	RemoveAll(path string) error
	Rename(path, pathNew string) error
	// SyncDir makes the directory's entries durable.
	SyncDir(path string) error
	// List returns the directory's entries, sorted by name.
	List(path string) ([]DirEntry, error)
	// Space returns the file system's total and free space in bytes.
	Space() (total, free int64, err error)
}

// DirEntry is an entry in a directory. Size is 0 for directories.
type DirEntry struct {
	Name  string
	Size  int64
	IsDir bool
}

// File is an open file of an FS.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Sync is fdatasync.
	Sync() error
	Size() (int64, error)
	Truncate(size int64) error
	// Allocate reserves and zeroes [offset, offset+length), growing the file.
	Allocate(offset, length int64) error
}

// SyncPath fsyncs a file or a directory by its path in the operating system, for code that has no FS.
func SyncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
