package cluster

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestAnOlderClusterGetsTheSafeDefaultsWhenItIsFinalized(t *testing.T) {
	safe := builtInDefaults()
	if !safe.CompressionValidate || safe.Queue.Backoff.String() != "1s,10s,1m,5m,15m,1h" || safe.Queue.DeliveriesMax != 10 {
		t.Fatalf("the built-in defaults are %+v, want validation and the retry policy of a queue", safe)
	}
	old := safe
	old.CompressionValidate, old.Queue.Backoff, old.Queue.DeliveriesMax = false, core.Backoff{}, 5
	old.Durability = core.DurabilityBatch
	immediate := safe // a node that asks for immediate retries
	immediate.Queue.Backoff = core.Backoff{}
	for _, own := range []core.TopicConfig{safe, immediate} {
		m := newTieringMetadata(t, Options{}, PlanDefaults(old), &FeatureFinalize{core.LevelSafeDefaults - 1})
		if c := m.PlanMissingDefaults(own); c != nil {
			t.Fatalf("got %v while the cluster can still roll back, want no change", c)
		}
		if got := m.Defaults().Queue.JitterPercent; got != 0 {
			t.Errorf("the jitter is %d%% while older nodes may run, want none", got)
		}
		applyAll(t, m, &FeatureFinalize{core.LevelSafeDefaults})
		applyAll(t, m, m.PlanMissingDefaults(own))
		if got := m.Defaults(); !got.CompressionValidate || got.Queue != own.Queue || got.Durability != core.DurabilityBatch {
			t.Errorf("the defaults are %+v, want the node's validation and retries, and the cluster's durability", got)
		}
		if c := m.PlanMissingDefaults(own); c != nil {
			t.Errorf("got %v, want no second change", c)
		}
	}
}

func TestANewControllerKeepsTheDefaultsThatAClusterChose(t *testing.T) {
	chosen := builtInDefaults()
	chosen.CompressionValidate, chosen.Queue.Backoff = false, core.Backoff{}
	m := newTieringMetadata(t, Options{}, PlanDefaults(chosen), &FeatureFinalize{core.LevelSafeDefaults})
	if c := m.PlanMissingDefaults(builtInDefaults()); c != nil {
		t.Errorf("got %v, want no change", c)
	}
}
