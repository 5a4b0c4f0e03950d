package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// publishSilent tells the reactors with which nodes this one has lost contact, and since when. Kafka clients must not
// be sent to a leader that is about to be replaced, which can be one of those nodes or this one.
func (rn *raftNode) publishSilent() {
	view := rn.shard.Ports.Members.Load()
	if view == nil {
		return
	}
	var silent []mail.LostNode
	for _, b := range view.Brokers() {
		if !rn.isSilent(b.ID) {
			continue
		}
		node := mail.LostNode{Node: b.ID, At: rn.shard.Now}
		if i := slices.IndexFunc(rn.silent, func(n mail.LostNode) bool { return n.Node == b.ID }); i >= 0 {
			node = rn.silent[i]
		}
		node.CutLink = slices.Contains(rn.shard.Ports.Members.Failures.CutLinks(), b.ID)
		silent = append(silent, node)
	}
	if !slices.Equal(silent, rn.silent) {
		rn.silent = silent
		rn.shard.Ports.SetSilent(silent)
	}
}

// isSilent reports whether contact with a node has ended, although its process may still be running. The check for a
// node that is down covers a cluster in which the failure detector is off. A node that has sent no heartbeat yet
// counts only if there is no controller either, because this one may just have started.
func (rn *raftNode) isSilent(node core.NodeID) bool {
	expected := rn.peers.Heard(node) || rn.stale == staleCluster && !rn.peers.Exited(node)
	verdict := rn.shard.Ports.Members.Failures.Verdict()
	return expected && node != rn.shard.Options.Rules.Node &&
		(slices.Contains(verdict.Silent, node) || slices.Contains(verdict.Lost, node) || rn.peers.Down(node))
}
