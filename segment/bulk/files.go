package bulk

import "github.com/pulsemq/pulsemq/core"

const (
	// workerBytesMax is how much all workers together may have at the disk while bulk I/O is limited.
	// Each open file gets an equal share, between requestBytesMin and requestBytesMax.
	workerBytesMax  = 2 << 20
	requestBytesMin = 128 << 10
	requestBytesMax = 1 << 20

	// dirtyBytesMax is how much of a file may be in the page cache and not on disk at other times. A
	// small producer that starts later may have to wait for that much.
	dirtyBytesMax = 16 << 20
)

// Files returns a view of the file system for workers that read or write a lot, such as compaction.
// It splits large requests, and fsyncs files as they are written. Otherwise the writes would collect
// in the page cache and reach the disk all at once.
func (d *Device) Files(files core.FS, clock core.Clock) core.FS {
	return &workerFS{FS: files, device: d, clock: clock}
}

type workerFS struct {
	core.FS
	device *Device
	clock  core.Clock
}

// Open opens an existing file.
func (s *workerFS) Open(path string) (core.File, error) { return s.wrap(s.FS.Open(path)) }

// OpenRead opens an existing file for reading.
func (s *workerFS) OpenRead(path string) (core.File, error) { return s.wrap(s.FS.OpenRead(path)) }

// Create makes a new file.
func (s *workerFS) Create(path string) (core.File, error) { return s.wrap(s.FS.Create(path)) }

func (s *workerFS) wrap(f core.File, err error) (core.File, error) {
	if err != nil {
		return nil, err
	}
	s.device.workerFiles.Add(1)
	return &workerFile{File: f, files: s}, nil
}

// requestBytes returns the size limit of a read, and of the writes between two fsyncs.
func (s *workerFS) requestBytes() int {
	if !s.device.Limited(s.clock.Monotonic()) {
		return dirtyBytesMax
	}
	share := workerBytesMax / max(s.device.workerFiles.Load(), 1)
	return int(min(max(share, requestBytesMin), requestBytesMax)) &^ (core.DiskAlignment - 1)
}

type workerFile struct {
	core.File
	files  *workerFS
	dirty  int // bytes written since the last fsync
	closed bool
}

// ReadAt fills p, one request at a time.
func (f *workerFile) ReadAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		var n int
		n, err = f.File.ReadAt(p[done:min(len(p), done+f.files.requestBytes())], offset+int64(done))
		done += n
	}
	return done, err
}

// WriteAt stores all of p, with an fsync whenever enough has been written.
func (f *workerFile) WriteAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		room := f.files.requestBytes() - f.dirty
		if room <= 0 {
			err = f.Sync()
			continue
		}
		var n int
		n, err = f.File.WriteAt(p[done:min(len(p), done+room)], offset+int64(done))
		done += n
		f.dirty += n
	}
	return done, err
}

// Sync is fdatasync.
func (f *workerFile) Sync() error {
	f.dirty = 0
	return f.File.Sync()
}

// Close closes the file.
func (f *workerFile) Close() error {
	if !f.closed {
		f.closed = true
		f.files.device.workerFiles.Add(-1)
	}
	return f.File.Close()
}
