package backup

import (
	"io"
	"io/fs"
	"os"
)

// fileSystem has the operations on a backup's files, so that a test can make each of them fail.
type fileSystem interface {
	// OpenFile creates files that only their owner can read.
	OpenFile(name string, flag int) (file, error)
	MkdirAll(name string) error
	ReadDir(name string) ([]fs.DirEntry, error)
	Rename(from, to string) error
	RemoveAll(name string) error
	SyncDir(name string) error
	// Lock locks a directory against other backups until it is closed or the process exits.
	Lock(dir string) (io.Closer, error)
}

type file interface {
	io.ReadSeekCloser
	io.WriterAt
	Truncate(size int64) error
	Sync() error
}

// localFiles is the operating system's fileSystem.
type localFiles struct{}

func (localFiles) OpenFile(name string, flag int) (file, error) {
	return os.OpenFile(name, flag, 0o600)
}
func (localFiles) MkdirAll(name string) error                 { return os.MkdirAll(name, 0o700) }
func (localFiles) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }
func (localFiles) Rename(from, to string) error               { return os.Rename(from, to) }
func (localFiles) RemoveAll(name string) error                { return os.RemoveAll(name) }
func (localFiles) SyncDir(name string) error                  { return syncDir(name) }
func (localFiles) Lock(dir string) (io.Closer, error)         { return lock(dir) }

func (j *Job) files() fileSystem {
	if j.fileSystem == nil {
		return localFiles{}
	}
	return j.fileSystem
}

func readFile(files fileSystem, name string) ([]byte, error) {
	f, err := files.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}
