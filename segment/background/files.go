package background

import (
	"errors"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// dirtyBytesMax is how much of a file may be in the page cache and not on disk while nothing is
// limited. A small producer that starts later may have to wait for that much.
const dirtyBytesMax = 16 << 20

// workerPieceBytesMax is large enough to use any disk well, because a worker also needs CPU time.
const workerPieceBytesMax = 1 << 20

// Files returns a view of the file system for workers. Its reads, fsyncs and truncations wait for the
// window. It splits large requests, and fsyncs files as they are written. Otherwise the writes would
// collect in the page cache and reach the disk all at once.
func (s *Scheduler) Files(files core.FS, class Class) core.FS {
	return &workerFS{FS: files, scheduler: s, class: class}
}

// AwaitedFiles is like Files, for one job that a request waits for from now on. The job becomes overdue like a
// shard's reads, so the scheduler delays it by about a second at most.
func (s *Scheduler) AwaitedFiles(files core.FS, class Class) core.FS {
	return &workerFS{FS: files, scheduler: s, class: class, awaited: true, since: s.clock.Monotonic()}
}

type workerFS struct {
	core.FS
	scheduler *Scheduler
	class     Class
	awaited   bool
	since     int64 // monotonic
}

// closedFiles holds zeroed *workerFile values; see Close. As a field, it would keep a stopped node's memory
// reachable for two more garbage collections.
var closedFiles sync.Pool

// Open opens an existing file.
func (s *workerFS) Open(path string) (core.File, error) {
	defer s.endRead(s.beginRead())
	return s.wrap(s.FS.Open(path))
}

// OpenRead opens an existing file for reading.
func (s *workerFS) OpenRead(path string) (core.File, error) {
	defer s.endRead(s.beginRead())
	return s.wrap(s.FS.OpenRead(path))
}

// Create makes a new file.
func (s *workerFS) Create(path string) (core.File, error) { return s.wrap(s.FS.Create(path)) }

// SyncDir makes the directory's entries durable.
func (s *workerFS) SyncDir(path string) error {
	return s.do(0, func() error { return s.FS.SyncDir(path) })
}

func (s *workerFS) wrap(f core.File, err error) (core.File, error) {
	if err != nil {
		return nil, err
	}
	file, _ := closedFiles.Get().(*workerFile)
	if file == nil {
		file = new(workerFile)
	}
	*file = workerFile{File: f, files: s}
	return file, nil
}

func (s *workerFS) do(bytes int, work func() error) error {
	return s.scheduler.do(s.class, s.pressure(), int64(bytes), work)
}

func (s *workerFS) pressure() Pressure {
	if !s.awaited {
		return 0
	}
	return overdue(s.scheduler.clock.Monotonic() - s.since)
}

// pieceBytes returns how many of some bytes may be read at once, or written between two fsyncs.
func (s *workerFS) pieceBytes(bytes int) int {
	window := s.scheduler.windowFor(s.class, s.pressure(), 0, s.scheduler.clock.Monotonic())
	if window == unlimited {
		return min(bytes, dirtyBytesMax)
	}
	return int(s.scheduler.pieceBytes(int64(bytes), min(window, workerPieceBytesMax)))
}

type workerFile struct {
	core.File
	files *workerFS
	dirty int // bytes written since the last fsync
}

// ReadAt fills p, one piece at a time.
func (f *workerFile) ReadAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		piece := p[done:][:f.files.pieceBytes(len(p)-done)]
		err = f.files.do(len(piece), func() error {
			defer f.files.endRead(f.files.beginRead())
			n, err := f.File.ReadAt(piece, offset+int64(done))
			done += n
			return err
		})
	}
	return done, err
}

// WriteAt stores all of p, with an fsync whenever enough has been written.
func (f *workerFile) WriteAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		if room := f.files.pieceBytes(f.dirty+len(p)-done) - f.dirty; room > 0 {
			var n int
			n, err = f.File.WriteAt(p[done:done+room], offset+int64(done))
			done += n
			f.dirty += n
		}
		if done < len(p) && err == nil {
			err = f.Sync()
		}
	}
	return done, err
}

// Sync is fdatasync.
func (f *workerFile) Sync() error {
	dirty := f.dirty
	f.dirty = 0
	return f.files.do(dirty, f.File.Sync)
}

// Close closes the file. State files are written all the time, so their workerFile is reused, and must
// be closed only once.
func (f *workerFile) Close() error {
	err := f.File.Close()
	if f.files.class == StateFiles {
		*f = workerFile{}
		closedFiles.Put(f)
	}
	return err
}

// Truncate sets the file's length.
func (f *workerFile) Truncate(size int64) error {
	before, err := f.Size()
	if err != nil {
		return err
	}
	return f.files.do(int(max(before-size, 0)/discardRatio), func() error { return f.File.Truncate(size) })
}

// Uncache drops a range from the page cache, if the file has one. The scrubber depends on it.
func (f *workerFile) Uncache(offset, length int64) {
	if file, ok := f.File.(interface{ Uncache(offset, length int64) }); ok {
		file.Uncache(offset, length)
	}
}

// Extent returns the first range at or after a position that contains data, if the file can tell.
func (f *workerFile) Extent(position int64) (start, end int64, err error) {
	if file, ok := f.File.(interface {
		Extent(position int64) (start, end int64, err error)
	}); ok {
		return file.Extent(position)
	}
	return 0, 0, errors.ErrUnsupported
}
