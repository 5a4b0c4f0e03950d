package metadata

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

func TestChangeWaitsForANodeBeforeItsFirstHeartbeat(t *testing.T) {
	type times = map[core.NodeID]int64
	const now = int64(2 * peerTimeout)
	for name, c := range map[string]struct {
		started                      times
		heard, expired, exited, want bool
	}{
		"it was heard":               {heard: true, want: true},
		"it has just joined":         {started: times{2: now}, want: true},
		"it has just restarted":      {started: times{2: now}, exited: true, want: true},
		"only this node has started": {started: times{1: now}},
		"it has exited":              {started: times{1: now}, exited: true},
		"it is silent":               {heard: true, expired: true, started: times{1: 0, 2: 0}},
	} {
		rn := &raftNode{shard: &port.Shard{}}
		rn.shard.Now, rn.shard.Options.Rules.Node = now, 1
		rn.startedAt = c.started
		if c.heard {
			rn.hear(2)
		}
		if c.expired {
			rn.awaitTimeout()
		}
		if c.exited {
			rn.peers.NodeExited(2)
		}
		if got := rn.mayHaveClients(2); got != c.want {
			t.Errorf("%s: a change waits for node 2: %v, want %v", name, got, c.want)
		}
	}
}
