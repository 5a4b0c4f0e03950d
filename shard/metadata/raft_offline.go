package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// A partition that has lost its majority keeps its leader in the metadata, so clients would keep waiting for that
// node, also with their requests for other partitions. METADATA therefore lists such leaders. It can't report the
// partition as leaderless, because the majority may be serving it on the other side of a network partition.
//
// A node is listed once it is unreachable, not as soon as it is silent. Closing a connection ends its leases and
// transactions, which must survive a short loss of the majority.

// offlineLeaders is the last published list, and the inputs from which it was computed.
type offlineLeaders struct {
	epoch uint64
	lost  []core.NodeID
	nodes []core.NodeID
}

// publishOfflineLeaders tells the reactors which lost nodes can't be replaced as leaders.
func (rn *raftNode) publishOfflineLeaders(view core.View, lost []core.NodeID) {
	if view.Epoch() == rn.offline.epoch && slices.Equal(lost, rn.offline.lost) {
		return
	}
	nodes := findOfflineLeaders(view, lost)
	if !slices.Equal(nodes, rn.offline.nodes) {
		rn.shard.Ports.SetOfflineLeaders(nodes)
	}
	rn.offline = offlineLeaders{epoch: view.Epoch(), lost: lost, nodes: nodes}
}

// findOfflineLeaders returns the lost nodes that lead a replicated partition without a majority. It scans the
// partitions only while a lost node leads some.
func findOfflineLeaders(view core.View, lost []core.NodeID) (nodes []core.NodeID) {
	if !slices.ContainsFunc(view.Brokers(), func(b core.Broker) bool { return b.Leaders > 0 && slices.Contains(lost, b.ID) }) {
		return nil
	}
	view.TopicsAfter("", func(t *core.Topic) bool {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if slices.Contains(lost, p.Leader) && !slices.Contains(nodes, p.Leader) && lacksMajority(p.Voters, lost) {
				nodes = append(nodes, p.Leader)
			}
		}
		return true
	})
	slices.Sort(nodes)
	return nodes
}

// lacksMajority reports whether a partition is replicated, and at least half of its voters are lost.
func lacksMajority(voters, lost []core.NodeID) bool {
	count := 0
	for _, node := range voters {
		if slices.Contains(lost, node) {
			count++
		}
	}
	return len(voters) > 1 && 2*count >= len(voters)
}
