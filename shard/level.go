package shard

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// levelFile repeats the finalized feature level in meta/, where an older build finds it before it
// touches anything. No view shows a level before the file has been written.
type levelFile struct {
	ports   *port.Ports
	written core.Level
	writing core.Level // by a worker; 0: none is at work
	err     error
}

// bootLevel finalizes the newest level in a new data folder, to which no older release can want to
// return. It blocks on the file.
func (a *admin) bootLevel() (refused *proto.Error) {
	level := a.metadata.FeatureLevel()
	if a.member == nil && len(a.metadata.Nodes()) == 0 {
		level = core.LevelNewest
		refused = a.submit(&change{admin: a, command: &cluster.FeatureFinalize{Level: level}})
	}
	a.level = levelFile{ports: &a.machine.Ports, writing: level}
	a.level.Run()
	a.level.Done()
	return refused
}

// reached says whether the file has a level, and has it written if not.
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

// Done goes on after a failure too: a full disk must not hold up the deletion that makes room, and
// an older build is stopped by the metadata as well, only later in its start.
func (f *levelFile) Done() {
	if f.err != nil {
		f.ports.Log.Warn("cannot write the feature level to meta/; will retry at the next startup",
			"error", f.err)
	}
	f.written, f.writing = f.writing, 0
}
