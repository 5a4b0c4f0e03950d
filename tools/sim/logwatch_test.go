package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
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
			w := newWorld(1, options{})
			w.cluster = w.newCluster(3)
			w.cluster.topics = []*clusterTopic{{name: "orders", level: run.lowest}}
			log := w.nodes[0].log()
			if run.unclean {
				log.Warn(uncleanElection, "topic", "orders")
			}
			log.Error(message, "topic", "orders")
			if (w.failed != nil) != run.fails {
				t.Errorf("%q with %+v: the run's failure is %v", message, run, w.failed)
			}
		}
	}
}
