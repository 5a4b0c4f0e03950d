package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// moveWarnInterval is how often a leader logs why a replica move waits, and scrubs its log. The scrub may show
// that the leader lacks the same records as the new replica.
const moveWarnInterval = int64(time.Minute)

// moveReports limits a leader's log lines about a replica move.
type moveReports struct {
	warnAt    int64     // monotonic
	lossEpoch core.Term // the last epoch in which it has reported lost records
}

// targetsComplete reports whether the target replicas of a move have all records of the replicas that the move
// deletes. The targets must be in sync.
func (r *localReplica) targetsComplete(target []core.NodeID) bool {
	m, a, p := r.machine(), &r.assignment, r.applied
	if !slices.ContainsFunc(a.Voters[:a.Voters.Count()], func(node core.NodeID) bool { return !a.Target.Has(node) }) {
		return true
	}
	check := r.log.CheckMove(target)
	switch reports := &r.moveReports; {
	case check.Holder != 0:
		r.reportWaitingMove(check.Holder, check.Offsets.String())
	case check.Ready && len(check.Offsets) > 0 && reports.lossEpoch != a.Epoch:
		reports.lossEpoch = a.Epoch
		m.Ports.Log.Error("a partition is moving without messages that are corrupt on every replica",
			"topic", p.Topic.Name, "partition", int(p.Number), "offsets", check.Offsets.String())
	}
	return check.Ready
}

// reportWaitingMove logs which node may have the offsets that a move waits for, and scrubs this leader's log.
func (r *localReplica) reportWaitingMove(holder core.NodeID, offsets string) {
	m, p := r.machine(), r.applied
	if m.Now < r.moveReports.warnAt {
		return
	}
	r.moveReports.warnAt = m.Now + moveWarnInterval
	m.Store.Rescan(p.Log)
	m.Ports.Log.Warn("a replica move is waiting, because a new replica lacks messages that an old one may have",
		"topic", p.Topic.Name, "partition", int(p.Number), "node", int(holder), "offsets", offsets)
}
