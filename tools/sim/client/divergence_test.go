package client

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestOnlyAnUncleanElectionBelowSyncExcusesDivergence(t *testing.T) {
	for _, message := range []string{setAsideReplica, divergedReplica} {
		for _, run := range []struct {
			lowest         proto.Durability
			unclean, fails bool
		}{
			{proto.DurabilitySync, false, true},
			{proto.DurabilitySync, true, true},
			{proto.DurabilityBatch, false, true},
			{proto.DurabilityBatch, true, false},
		} {
			w := world.New(1, 3)
			orders := NewCluster(w).AddWorkload("").NewTopic()
			orders.Name, orders.Level = "orders", run.lowest
			log := w.Nodes[0].Log()
			if run.unclean {
				log.Warn(uncleanElection, "topic", "orders")
			}
			log.Error(message, "topic", "orders")
			if (w.Failed != nil) != run.fails {
				t.Errorf("%q with %+v: the run's failure is %v", message, run, w.Failed)
			}
		}
	}
}
