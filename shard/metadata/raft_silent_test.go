package metadata

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A node can be cut off after its startup, and before the first heartbeats arrive.
func TestNodesThatWereNeverHeardAreSilentWithoutAController(t *testing.T) {
	shard, views := &port.Shard{}, &mail.Views{}
	views.Publish(threeBrokers{})
	views.Failures.SetVerdict(&link.Verdict{})
	shard.Ports.Members, shard.Ports.SetSilent, shard.Options.Rules.Node = views, views.SetSilent, 1
	rn := &raftNode{shard: shard}
	rn.stale = staleCluster
	rn.peers.NodeExited(2)
	if rn.publishSilent(); !slices.Equal(views.Silent(), []mail.LostNode{{Node: 3}}) {
		t.Errorf("the silent nodes are %v, want node 3, because node 2 has exited", views.Silent())
	}
}

func TestSilentNodesAreThoseThatMayStillBeRunning(t *testing.T) {
	const now = 10 * int64(peerTimeout)
	both := []core.NodeID{2, 3}
	for name, c := range map[string]struct {
		heard, expired []core.NodeID
		verdict        link.Verdict
		want           []core.NodeID
	}{
		"all are heard":              {both, nil, link.Verdict{}, nil},
		"this node has just started": {nil, nil, link.Verdict{}, nil},
		"one is silent":              {both, nil, link.Verdict{Silent: both[1:]}, both[1:]},
		"neither hears this node":    {both, nil, link.Verdict{Lost: both}, both},
		"one has exited":             {both[1:], nil, link.Verdict{Silent: both, Lost: both}, both[1:]},
		"the detector is off":        {nil, both, link.Verdict{}, both},
	} {
		shard, views := &port.Shard{}, &mail.Views{}
		views.Publish(threeBrokers{})
		views.Failures.SetVerdict(&c.verdict)
		shard.Ports.Members, shard.Ports.SetSilent, shard.Options.Rules.Node = views, views.SetSilent, 1
		rn := &raftNode{shard: shard}
		rn.hear(c.expired...)
		rn.awaitTimeout()
		rn.hear(c.heard...)
		var want []mail.LostNode
		for _, node := range c.want {
			want = append(want, mail.LostNode{Node: node, At: now})
		}
		for shard.Now = now; shard.Now < now+2; shard.Now++ {
			if rn.publishSilent(); !slices.Equal(views.Silent(), want) {
				t.Errorf("%s: the silent nodes are %v, want %v", name, views.Silent(), want)
			}
		}

		rn.hear(both...)
		views.Failures.SetVerdict(&link.Verdict{})
		if rn.publishSilent(); len(views.Silent()) > 0 {
			t.Errorf("%s: the nodes %v are still silent after contact has returned", name, views.Silent())
		}
	}
}
