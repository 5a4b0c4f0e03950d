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

func TestHealthNamesANodeWithoutTheClientsListener(t *testing.T) {
	c := ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Factor: 1, Replicas: []uint32{2}}}}
	c.Controller, c.Nodes = 1, []pulsemq.Node{{ID: 1, Address: "mq1:9190", Up: true, Connected: true},
		{ID: 2, Connected: true, Leaders: 1, Err: pulsemq.ErrUnreachable}}
	if h := c.Health(); h.Up != 2 || len(h.Problems) != 1 || !strings.HasPrefix(h.Problems[0], "node 2 lacks the listener") {
		t.Errorf("got %+v, want two nodes up and only the listener reported", h)
	}
}
