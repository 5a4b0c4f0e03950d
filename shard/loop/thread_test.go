package loop

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
)

// Recovering the metadata from other nodes quarantines the local metadata log. A node without
// another seed must not do that, because its log might be the only copy.
func TestMetadataIsRecoveredOnlyWithAnotherSeed(t *testing.T) {
	for _, c := range []struct {
		seeds     string
		bootstrap bool
		want      bool
	}{
		{"", false, false},
		{"one:9091", false, false},
		{"0.0.0.0:9091", false, false},
		{"one:9091,two:9091", true, false},
		{"one:9091,two:9091", false, true},
	} {
		config := &core.Config{Broker: core.BrokerConfig{Shards: 1},
			Cluster: core.ClusterConfig{Listen: "0.0.0.0:9091", Advertised: "one:9091", Seeds: c.seeds}}
		n := &Node{dataDir: new(datadir.Dir), level: core.LevelSafeguards,
			options: Options{Config: config, Cluster: &Cluster{Bootstrap: c.bootstrap}}}
		if got := n.machineOptions(0).Cluster.MayRecover; got != c.want {
			t.Errorf("seeds %q, bootstrap %v: may recover: %v", c.seeds, c.bootstrap, got)
		}
	}
}
