package segment

import (
	"errors"
	"fmt"
	"path"
	"slices"
)

// LostStateName is an empty file that an operator creates in a log's directory. It accepts the loss of
// the state files that covered the log's compacted entries, such as offset commits (ADR 12). Without
// it, such a log stays closed unless another replica can repair it.
const LostStateName = "STATE-LOST"

var errCompactedStateMissing = errors.New("no usable state file covers the compacted part of the log")

// checkLostState handles a state file that is older than the log's compacted segments.
func (r *recovery) checkLostState() error {
	s, l := r.store, r.log
	lost := slices.ContainsFunc(l.segments, func(g *segment) bool {
		return g.header.ReplacesNext > 0 && (r.state == nil || r.state.Index+1 < g.header.ReplacesNext)
	})
	name := path.Join(l.id.dir(), LostStateName)
	switch {
	case !lost && r.lossAccepted: // the file has to stay until there is a new state file
		return s.ports.FS.Remove(name)
	case !lost:
		return nil
	case !r.lossAccepted && r.stateErr != nil: // the file may be intact
		return fmt.Errorf("%w: %w", errCompactedStateMissing, r.stateErr)
	case !r.lossAccepted && (l.replica == nil || l.options.OnlyReplica):
		return fmt.Errorf("%w: restore the partition's .state files from a backup; or, to continue without its groups' offsets and job states, create the empty file %s in the data directory",
			errCompactedStateMissing, name)
	}
	s.log.Error("no usable state file covers the compacted part of the log; groups may lose their offsets and receive messages again",
		"log", l.id.String())
	s.RecordLostState(l)
	return nil
}
