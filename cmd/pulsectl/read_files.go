//go:build unix

package main

import (
	"fmt"
	"path"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// readFiles wraps the files of a data directory and counts the bytes read.
type readFiles struct {
	core.FS
	read atomic.Int64
	size func() int64 // total size
}

func newReadFiles(files core.FS) *readFiles {
	return &readFiles{FS: files,
		size: sync.OnceValue(func() int64 { return sizeBelow(files, ".") })}
}

// OpenRead opens a file whose reads are counted.
func (f *readFiles) OpenRead(name string) (core.File, error) {
	file, err := f.FS.OpenRead(name)
	if err != nil {
		return nil, err
	}
	return &readFile{file, &f.read}, nil
}

type readFile struct {
	core.File
	read *atomic.Int64
}

func (f *readFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	f.read.Add(int64(n))
	return n, err
}

// progress describes how much has been read. Some bytes are read twice.
func (f *readFiles) progress() string {
	size := f.size()
	return fmt.Sprintf("%d of %d MiB read", min(f.read.Load(), size)>>20, size>>20)
}

func sizeBelow(files core.FS, dir string) (size int64) {
	entries, _ := files.List(dir) // the reader reports unreadable directories
	for _, entry := range entries {
		size += entry.Size
		if entry.IsDir {
			size += sizeBelow(files, path.Join(dir, entry.Name))
		}
	}
	return size
}
