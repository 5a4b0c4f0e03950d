package metadata_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// The test doesn't advance the clock once the node is ready, so /readyz must be right without another tick.
func TestAReadyNodeWaitsForNothing(t *testing.T) {
	cluster := shardtest.New(t, 1).Metadata().Options.Cluster
	if cluster == nil {
		t.Skip("a single broker has no other nodes to wait for")
	}
	if reason := cluster.Probes.Waiting(); reason != "" {
		t.Errorf("the node is ready, but /readyz reports that %s", reason)
	}
}
