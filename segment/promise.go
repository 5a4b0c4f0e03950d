package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// Promise is a replica's durable commitment to follow Leader in Epoch and reject earlier epochs.
// The zero value promises nothing.
type Promise struct {
	Epoch  core.Term
	Leader core.NodeID
}

// Promise returns the latest promise requested or, after a restart, the latest durable one.
func (l *Log) Promise() Promise { return l.replica.promise }

// Promise writes a replicated log's promise in the next journal group, and calls the done callback
// once the promise is durable. The epoch must not decrease. After a promise, the log refuses local
// appends until OpenEpoch is called.
func (s *Store) Promise(l *Log, p Promise, done func(Promise)) {
	core.Assert(p.Leader != 0 && p.Epoch >= max(l.replica.promise.Epoch, 1) &&
		p.Epoch <= core.TermMax, "a promised epoch must never decrease")
	s.StepDown(l)
	l.replica.promise = p
	s.logs.checkpointFirst(l, func() {
		if l.state != logDropped {
			done(p)
		}
	})
}

// Suspect reports whether a replicated log may lack entries that it acknowledged. That happens if
// the machine crashed or a write failed before the entries were fsynced, or if the disk lost the
// log's end. The flag survives restarts until ClearSuspect is called.
func (l *Log) Suspect() bool { return l.replica.suspect }

// ClearSuspect declares that the log again has every entry that it may have acknowledged. The
// suspect flag on disk is cleared once those entries are durable.
func (s *Store) ClearSuspect(l *Log) {
	r := l.replica
	if !r.suspect || l.state == logDropped {
		return
	}
	r.suspect, r.trustAt = false, l.index
	s.logs.requestSyncAll(l)
	s.logs.persistTrust(l)
}

func (s *logLists) persistTrust(l *Log) {
	if r := l.replica; r.trustAt <= l.durableIndex && l.state != logDropped {
		r.trustAt = 0
		s.checkpoint(checkpointWrite{log: l})
	}
}

// IsSetAside returns what SetAside last stored, in this process or an earlier one.
func (l *Log) IsSetAside() bool { return l.replica.setAside }

// SetAside durably marks or unmarks a replicated log as one that must not be overwritten, because a
// leader contradicted entries that it had committed.
func (s *Store) SetAside(l *Log, aside bool) {
	if r := l.replica; r.setAside != aside && l.state != logDropped {
		r.setAside = aside
		s.logs.checkpoint(checkpointWrite{log: l})
	}
}

// MarkAllSuspect makes every replicated log that is opened from now on suspect. It must be called
// before Start.
func (s *Store) MarkAllSuspect() { s.replay.suspectAll = true }
