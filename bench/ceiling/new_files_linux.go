package ceiling

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Measure writes for a duration, or until all files are full. The files are unlinked.
func (n NewFiles) Measure(ctx context.Context, a Access, duration time.Duration) (*Measure, error) {
	blocks, err := n.blocks(a)
	if err != nil {
		return nil, err
	}
	files, err := n.reserve()
	defer closeAll(files)
	if err != nil {
		return nil, err
	}
	return measure(ctx, a, duration, func(i int64) (f *File, at int64, more bool) {
		if i >= blocks*int64(n.Files) {
			return nil, 0, false
		}
		return files[i%int64(n.Files)], i / int64(n.Files) * int64(a.Bytes), true
	})
}

// blocks returns the number of writes that fill a file.
func (n NewFiles) blocks(a Access) (int64, error) {
	blocks := n.FileBytes / int64(max(a.Bytes, 1))
	if n.Files < 1 || blocks == 0 || a.Operation == Read {
		return 0, fmt.Errorf("cannot measure %d-byte writes to %d files of %d bytes",
			a.Bytes, n.Files, n.FileBytes)
	}
	return blocks, nil
}

// reserve creates the files. The caller must close the returned files, even after an error.
func (n NewFiles) reserve() (files []*File, _ error) {
	for i := range n.Files {
		f, err := create(n.Dir, i)
		if err != nil {
			return files, err
		}
		files = append(files, f)
		if err := unix.Fallocate(f.fd, 0, 0, n.FileBytes); err != nil {
			return files, fmt.Errorf("reserve %d bytes: %w", n.FileBytes, err)
		}
	}
	return files, nil
}

func closeAll(files []*File) {
	for _, f := range files {
		f.Close()
	}
}
