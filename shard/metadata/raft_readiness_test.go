package metadata_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// The clock stands still from the turn in which the node becomes ready, so no tick follows it.
func TestAReadyNodeWaitsForNothing(t *testing.T) {
	cluster := shardtest.New(t, 1).Metadata().Options.Cluster
	if cluster == nil {
		t.Skip("a single broker has no other nodes to wait for")
	}
	if reason := cluster.Probes.Waiting(); reason != "" {
		t.Errorf("the node is ready, but /readyz reports that %s", reason)
	}
}
