package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// A disk snapshot from just before a node stopped looks like a crash, although it lacks the entries
// that the node acknowledged afterward. A majority that includes such a replica can lack committed
// entries. If a new leader's majority depends on a replica that has not caught up since startup, the
// leader therefore also waits for the rest of the base, and copies the newest log. The wait is short,
// because a majority must be able to recover from a real crash without the others.

// restartChecksMax is the number of periodic checks after which a leader stops waiting.
const restartChecksMax = 2

// hasCommitOf reports whether this log has reached the commit index that an entry carries. The
// entry must come from the promised leader, and the index must belong to that leader's own epoch.
// Only such an index covers everything that earlier leaders committed.
func (p *partition) hasCommitOf(e *link.Entry) bool {
	return e.Epoch == p.Promise.Epoch && p.log.TermAt(e.Commit) == e.Epoch
}

// needsRestarted reports whether a new leader has a majority of promises only by counting restarted
// replicas. It returns false once the whole base has responded and no log is newer than the
// leader's. It also returns false without fsync, where replicas are suspect after a reboot anyway.
func (p *partition) needsRestarted() bool {
	if !p.synced || p.all(isBase, hasAnswered) {
		return false
	}
	margin := 0
	for _, peer := range p.members {
		switch {
		case peer.flags&isBase == 0:
		case peer.flags&hasPromised != 0 && !p.hasRestarted(peer.node):
			margin++
		default:
			margin--
		}
	}
	return margin <= 0
}

func (p *partition) hasRestarted(node core.NodeID) bool {
	if at := p.followerIndex(node); at >= 0 {
		return p.followers[at].restarted
	}
	return p.restarted
}

// awaitsWholeBase reports whether a leader that has enough promises must still wait before it opens
// its epoch. newer is set if a replica has responded with a newer log.
func (p *partition) awaitsWholeBase(newer bool) bool {
	return (newer || p.restartChecks < restartChecksMax) && p.needsRestarted()
}

// awaitWholeBase runs in each periodic check of a leader. A leader that could not copy a newer log
// in time resigns, and the controller then appoints the replica that has that log.
func (r *Replicator) awaitWholeBase(s Slot, p *partition) {
	if !p.MayOpen() || !p.needsRestarted() {
		return
	}
	if p.restartChecks++; p.restartChecks > restartChecksMax {
		r.resign(s, p)
	}
}
