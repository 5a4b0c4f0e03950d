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

// A node that is cut off from the cluster must not report its peers as unreachable, because Kafka's
// Metadata response would then omit them all.
func TestIsolatedNodeReportsNoSilentPeers(t *testing.T) {
	for name, c := range map[string]struct {
		heard map[core.NodeID]int64
		stale string
		want  []core.NodeID
	}{
		"one peer is down":       {heard: map[core.NodeID]int64{2: 0}, want: []core.NodeID{3}},
		"no peer is heard":       {},
		"there is no controller": {heard: map[core.NodeID]int64{2: 0}, stale: staleCluster},
	} {
		shard, members := &port.Shard{}, &mail.Views{}
		members.Publish(threeBrokers{})
		shard.Ports.Members, shard.Options.Rules.Node = members, 1
		rn := &raftNode{shard: shard}
		rn.lastHeard, rn.stale = c.heard, c.stale
		rn.publishUnreachable()
		got := slices.DeleteFunc([]core.NodeID{1, 2, 3}, func(id core.NodeID) bool {
			return !members.Unreachable(id)
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the silent nodes are %v, want %v", name, got, c.want)
		}
	}
}
