package segment

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// LostStateName is an empty file in a log's directory. It records that the log has lost the state
// files that covered its compacted entries, such as offset commits, so that replaying the log gives an
// incomplete state (ADR 13).
//
// A replica creates the file, because its next state file would hide the loss from later startups.
// The copy that repairs the replica replaces the directory. A log without another replica stays
// closed until the operator creates the file to accept the loss.
const LostStateName = "STATE-LOST"

var errCompactedStateMissing = errors.New("no usable state file covers the compacted part of the log")

// checkLostState handles a state file that is older than the log's compacted segments.
func (r *recovery) checkLostState() error {
	s, l := r.store, r.log
	lost := slices.ContainsFunc(l.segments, func(g *segment) bool {
		return g.header.ReplacesNext > 0 && (r.state == nil || r.state.Index+1 < g.header.ReplacesNext)
	})
	if !lost && !r.lostStateMarked {
		return nil
	}
	name := path.Join(l.id.dir(), LostStateName)
	repairable := l.replica != nil && !l.options.OnlyReplica
	if !repairable && !r.lostStateMarked {
		return fmt.Errorf("%w: restore the partition's .state files from a backup; or, to continue without its groups' offsets and job states, create the empty file %s in the data directory",
			errCompactedStateMissing, name)
	}
	if lost {
		s.log.Error("no usable state file covers the compacted part of the log; groups may lose their offsets and receive messages again",
			"log", l.id.String())
	}
	if !repairable {
		if lost { // the file must stay until a new state file has been written
			return nil
		}
		return s.ports.FS.Remove(name)
	}
	s.RecordLostState(l)
	if r.lostStateMarked {
		return nil
	}
	err := format.WriteFile(s.ports.FS, name, nil, true)
	if err != nil && !errors.Is(err, core.ErrDiskFull) {
		return err
	}
	return s.ports.FS.SyncDir(l.id.dir())
}
