package replica

import (
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// A node may be restored from a disk snapshot that was taken just before it stopped. To the node,
// that looks like a restart after a crash, but its logs lack the entries that it acknowledged after
// the snapshot. A majority that includes such a replica can lack committed entries.
//
// A new leader therefore checks whether its majority depends on a replica that has not caught up
// since startup. If so, it also waits for the rest of the base (the voters of the last active
// epoch), and copies the newest log. The wait is short, because after a real crash a majority must
// be able to recover without the other replicas.

// restartChecksMax is the number of periodic checks after which a leader stops waiting.
const restartChecksMax = 2

// hasCommitOf reports whether this log has reached the leader's commit index, which is sent with
// the entry e. The sender must be the leader that this replica has promised to follow. The commit
// index must also point to an entry of that leader's own epoch, because only then does it cover
// everything that earlier leaders committed.
func (p *partition) hasCommitOf(e *link.Entry) bool {
	return e.Epoch == p.Promise.Epoch && p.log.TermAt(e.Commit) == e.Epoch
}

// needsRestarted reports whether a new leader's majority of promises depends on replicas that have
// not caught up since they restarted. It returns false once the whole base has responded and no log
// is newer than the leader's. It also returns false for a topic without fsync, whose replicas are
// assumed to have lost entries after any reboot.
func (p *partition) needsRestarted() bool {
	if !p.synced || p.all(isBase, hasResponded) {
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
// in time resigns, and the controller then assigns the replica that has that log.
func (r *Replicator) awaitWholeBase(s Slot, p *partition) {
	if !p.MayOpen() || !p.needsRestarted() {
		return
	}
	if p.restartChecks++; p.restartChecks > restartChecksMax {
		r.resign(s, p)
	}
}
