package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// CopyRound is a source's view of one replica's copy. A copy ends with the source's state, so it has to
// reach an index at which the source has a snapshot.
//
// A round covers the entries that were applied when it began. Normally the rounds shrink quickly, until
// one piece reaches the applied index. If a round is more than half as long as the one before, producers
// are too fast for that. The source then pins a snapshot, and the copy ends with that round. The replica
// gets the later entries by replication.
type CopyRound struct {
	first, last core.Index
	state       *format.State // the pinned snapshot at last, or nil
	stateSent   bool
	swaps       uint32 // logCompaction.swaps when the round began; compaction can remove entries that the snapshot depends on
}

// Pinned reports whether the copy ends with this round. The round may be nil.
func (c *CopyRound) Pinned() bool { return c != nil && c.state != nil }

// End forgets the round and its snapshot. The round may be nil.
func (c *CopyRound) End() {
	if c != nil {
		*c = CopyRound{}
	}
}

// Protect postpones compaction, which would cancel the pinned snapshot.
func (c *CopyRound) Protect(s *Store, l *Log) {
	if c.Pinned() {
		l.postponeCompaction(s.mono + repairCompactionDelay)
	}
}

// advance handles a request that starts at index from. It starts a new round when the current one is complete.
func (c *CopyRound) advance(l *Log, from core.Index) {
	if c.swaps != l.compaction.swaps {
		c.state = nil
	}
	applied := l.replica.applied
	switch {
	case from == 0 || from > applied+1:
		c.End()
	case c.first == 0 || from < c.first:
		*c = CopyRound{first: from, last: applied}
	case from > c.last+1 || from == c.last+1 && (c.state == nil || c.stateSent):
		outpaced := 2*(applied+1-from) > c.last+1-c.first
		if *c = (CopyRound{first: from, last: applied, swaps: l.compaction.swaps}); outpaced {
			c.state = l.appliedState()
		}
	}
}

// sent records that a piece carries a state. The round may be nil.
func (c *CopyRound) sent(state *format.State) {
	if c != nil && c.state == state {
		c.stateSent = true
	}
}
