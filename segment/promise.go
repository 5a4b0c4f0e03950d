package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// Promise is what a replica keeps on disk beside its log: up to which epoch it follows whom. The
// zero value has promised nothing.
type Promise struct {
	Epoch  core.Term
	Leader core.NodeID
}

// Promise is the newest that was asked for; after a start, the newest that was durable.
func (l *Log) Promise() Promise { return l.replica.promise }

// Promise puts a promise of a replicated log on disk, in the journal's next group, and tells when
// it is durable. Epochs only rise. The log takes nothing of its own from here on, until OpenEpoch.
func (s *Store) Promise(l *Log, p Promise, done func(Promise)) {
	core.Assert(p.Leader != 0 && p.Epoch >= max(l.replica.promise.Epoch, 1) &&
		p.Epoch <= core.TermMax, "a promised epoch must never decrease")
	s.Resign(l)
	l.replica.promise = p
	s.logs.checkpointFirst(l, func() {
		if l.state != logDropped {
			done(p)
		}
	})
}

// Suspect says that a replicated log may lack entries that it has acknowledged: they were not
// synced when the machine went down or a write failed, or the disk has lost its end. It lasts over
// restarts, until Trust.
func (l *Log) Suspect() bool { return l.replica.suspect }

// Trust says that the log holds again all that it may have acknowledged. The disk says so when that
// is durable.
func (s *Store) Trust(l *Log) {
	r := l.replica
	if !r.suspect || l.state == logDropped {
		return
	}
	r.suspect, r.trustAt = false, l.index
	s.logs.requestSyncAll(l)
	s.logs.settleTrust(l)
}

func (s *logLists) settleTrust(l *Log) {
	if r := l.replica; r.trustAt <= l.durableIndex && l.state != logDropped {
		r.trustAt = 0
		s.checkpoint(checkpointWrite{log: l})
	}
}

// IsSetAside returns what SetAside last stored, in this process or an earlier one.
func (l *Log) IsSetAside() bool { return l.replica.setAside }

// SetAside stores whether a replicated log must be protected from being overwritten.
func (s *Store) SetAside(l *Log, aside bool) {
	if r := l.replica; r.setAside != aside && l.state != logDropped {
		r.setAside = aside
		s.logs.checkpoint(checkpointWrite{log: l})
	}
}

// SuspectAll makes every replicated log that is opened from now on suspect. It must be called
// before Start.
func (s *Store) SuspectAll() { s.replay.suspectAll = true }
