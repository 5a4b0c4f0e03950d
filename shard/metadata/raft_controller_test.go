package metadata

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

type threeBrokers struct{ core.View }

func (threeBrokers) Brokers() []core.Broker { return []core.Broker{{ID: 1}, {ID: 2}, {ID: 3}} }

// hear delivers a heartbeat from each node.
func (rn *raftNode) hear(nodes ...core.NodeID) {
	for _, node := range nodes {
		rn.handleHeartbeat(&mail.Message{From: mail.Address{Node: node}})
	}
}

// awaitTimeout lets the heartbeats so far expire.
func (rn *raftNode) awaitTimeout() {
	for range peerTimeout / tickInterval {
		rn.shard.Now += int64(tickInterval)
		rn.peers.Advance(rn.shard.Now)
	}
}

// A node that is cut off from the cluster must not report its peers as unreachable, because Kafka's
// Metadata response would then omit them all.
func TestIsolatedNodeReportsNoSilentPeers(t *testing.T) {
	for name, c := range map[string]struct {
		heard []core.NodeID
		stale string
		want  []core.NodeID
	}{
		"one peer is down":       {heard: []core.NodeID{2}, want: []core.NodeID{3}},
		"no peer is heard":       {},
		"there is no controller": {heard: []core.NodeID{2}, stale: staleCluster},
	} {
		shard, members := &port.Shard{}, &mail.Views{}
		members.Publish(threeBrokers{})
		shard.Ports.Members, shard.Options.Rules.Node = members, 1
		rn := &raftNode{shard: shard}
		rn.stale = c.stale
		rn.hear(c.heard...)
		rn.publishUnreachable()
		got := slices.DeleteFunc([]core.NodeID{1, 2, 3}, func(id core.NodeID) bool {
			return !members.Unreachable(id)
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the silent nodes are %v, want %v", name, got, c.want)
		}
	}
}
