package metadata

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// levelFile copies the finalized feature level to meta/, where an older build finds it before
// modifying anything. No view shows a level until the file has been written.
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

// Run writes the file.
func (f *levelFile) Run() {
	if f.ports.RaiseLevel != nil {
		f.err = f.ports.RaiseLevel(f.writing)
	}
}

// Done proceeds even after a failure, because a full disk must not block a deletion that would free
// space. The metadata also stops an older build, just later in its startup.
func (f *levelFile) Done() {
	if f.err != nil {
		f.ports.Log.Warn("cannot write the feature level to meta/; will retry at the next startup",
			"error", f.err)
	}
	f.written, f.writing = f.writing, 0
}
