package operate

import (
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestHealthExplainsARebuildThatDoesNotFit(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Leader: 1, Factor: 1, Replicas: []uint32{1}}}}
	c.Controller, c.Blocked = 1, []pulsemq.BlockedMove{{Topic: "orders", Reason: "node 2 has no disk space to spare"}}
	if h := c.Health(); !h.Healthy {
		t.Errorf("got %q, want no problem while the partition has all its replicas", h.Problems)
	}
	c.Partitions[0].Factor = 2
	if got := strings.Join(c.Health().Problems, "\n"); !strings.Contains(got, c.Blocked[0].Reason) {
		t.Errorf("got %q, want the reason for the missing replica", got)
	}
}
