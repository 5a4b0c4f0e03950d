package format

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/pulsemq/pulsemq/core"
)

// These are the blocking file operations that jobs and startup share. Indexes and states are read and written as a whole.

// ReadFile reads a whole small file.
func ReadFile(files core.FS, path string, bytesMax int64) ([]byte, error) {
	return readInto(files, path, nil, bytesMax)
}

// readInto is like ReadFile, but uses room if the file fits in it.
func readInto(files core.FS, path string, room []byte, bytesMax int64) ([]byte, error) {
	f, size, err := OpenSized(files, path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > bytesMax {
		return nil, fmt.Errorf("%s is %d bytes long, but the limit is %d", path, size, bytesMax)
	}
	if room == nil || int64(len(room)) < size {
		room = make([]byte, size)
	}
	if n, err := f.ReadAt(room[:size], 0); int64(n) < size {
		return nil, fmt.Errorf("%s: could read only %d of %d bytes: %w", path, n, size, err)
	}
	return room[:size], nil
}

// OpenSized opens a file for reading, and also returns its size.
func OpenSized(files core.FS, path string) (core.File, int64, error) {
	f, err := files.OpenRead(path)
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Size()
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, size, nil
}

// ReadFileHeader reads the header of a file of any size.
func ReadFileHeader(files core.FS, path string) (FileHeader, error) {
	f, err := files.OpenRead(path)
	if err != nil {
		return FileHeader{}, err
	}
	defer f.Close()
	b := make([]byte, FileHeaderBytes)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return FileHeader{}, err
	}
	return ParseFileHeader(b[:n])
}

// TempSuffix names a file that is not complete yet; recovery removes such files.
const TempSuffix = ".new"

// RemoveIfExists removes a file left by a failed attempt, if it exists.
func RemoveIfExists(files core.FS, name string) error { return IgnoreMissing(files.Remove(name)) }

// IgnoreMissing returns err, or nil if it says that a file does not exist.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// SyncDirs fsyncs directories in order, and stops at the first error.
func SyncDirs(files core.FS, dirs ...string) error {
	for _, dir := range dirs {
		if err := files.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// WriteFile creates a file, replacing any file that an earlier attempt left under the same name.
func WriteFile(files core.FS, name string, b []byte, durable bool) error {
	f, err := files.Create(name)
	if errors.Is(err, fs.ErrExist) {
		if err := RemoveIfExists(files, name); err != nil {
			return err
		}
		f, err = files.Create(name)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil && durable {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, errors.Join(err, RemoveIfExists(files, name)))
	}
	return nil
}

// MakeTopDir durably creates a directory at the top of the data directory.
func MakeTopDir(files core.FS, name string) error {
	if err := files.MakeDir(name); err != nil {
		return err
	}
	return files.SyncDir(".")
}

// RenameDurably renames a file within its directory, and fsyncs the directory.
func RenameDurably(files core.FS, from, to string) error {
	if err := files.Rename(from, to); err != nil {
		return err
	}
	return files.SyncDir(path.Dir(to))
}

// FileExists reports whether a file exists.
func FileExists(files core.FS, name string) (bool, error) {
	f, err := files.OpenRead(name)
	if err != nil {
		return false, IgnoreMissing(err)
	}
	return true, f.Close()
}
