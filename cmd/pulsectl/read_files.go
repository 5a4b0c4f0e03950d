//go:build unix

package main

import (
	"fmt"
	"path"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// readFiles are the files of a data folder, and how much of them was read.
type readFiles struct {
	core.FS
	read atomic.Int64
	size func() int64 // of all
}

func newReadFiles(files core.FS) *readFiles {
	return &readFiles{FS: files,
		size: sync.OnceValue(func() int64 { return sizeBelow(files, ".") })}
}

// OpenRead opens a file whose reads count.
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

// progress is how far the reading is. Some bytes are read twice.
func (f *readFiles) progress() string {
	size := f.size()
	return fmt.Sprintf("%d of %d MiB read", min(f.read.Load(), size)>>20, size>>20)
}

func sizeBelow(files core.FS, folder string) (size int64) {
	entries, _ := files.List(folder) // what cannot be read is reported by who reads it
	for _, entry := range entries {
		size += entry.Size
		if entry.IsDir {
			size += sizeBelow(files, path.Join(folder, entry.Name))
		}
	}
	return size
}
