package metadata

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// levelFile writes the finalized feature level to a file in meta/. An older build reads that file
// before it modifies anything. A new level appears in the published metadata view only after the
// file has been written.
type levelFile struct {
	ports   *port.Ports
	written core.Level
	writing core.Level // the level that a worker is writing, or 0
	err     error
}

// init writes the level at startup. It blocks on file I/O.
func (f *levelFile) init(ports *port.Ports, level core.Level) {
	*f = levelFile{ports: ports, writing: level}
	f.Run()
	f.Done()
}

// reached reports whether the file holds level, and starts writing it if not.
func (f *levelFile) reached(level core.Level) bool {
	if f.written < level && f.writing == 0 {
		if f.writing = level; !f.ports.Workers.Submit(f) {
			f.writing = 0
		}
	}
	return f.written >= level
}

// Awaited tells the worker pool that metadata changes wait for the file.
func (*levelFile) Awaited() bool { return true }

// Run writes the file.
func (f *levelFile) Run() {
	if f.ports.RaiseLevel != nil {
		f.err = f.ports.RaiseLevel(f.writing)
	}
}

// Done treats the level as written even if the write failed, because a full disk must not block a
// deletion that would free space. Without the file, an older build still refuses to start, but
// later, when it reads the metadata log.
func (f *levelFile) Done() {
	if f.err != nil {
		f.ports.Log.Warn("cannot write the feature level to meta/; will retry at the next startup",
			"error", f.err)
	}
	f.written, f.writing = f.writing, 0
}
