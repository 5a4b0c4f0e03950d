package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestCanStop(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*operate.ClusterState)
		node   uint32
		want   string // empty if it is safe
	}{
		"a healthy cluster": {func(*operate.ClusterState) {}, 1, ""},
		"another replica lags": {func(c *operate.ClusterState) { c.Partitions[0].Followers[1].InSync = false }, 2,
			"1 partition would not have a majority of replicas in sync; the first is partition 0 of orders"},
		"its own replica lags": {func(c *operate.ClusterState) { c.Partitions[0].Followers[1].InSync = false }, 3, ""},
		"another voter is down": {func(c *operate.ClusterState) { c.Nodes[2].Up, c.Partitions = false, nil }, 2,
			"1 of 3 voters would be left"},
		"the only replica": {func(c *operate.ClusterState) { c.Partitions[0].Replicas = []uint32{1} }, 1, "1 partition"},
		"no controller":    {func(c *operate.ClusterState) { c.Controller = 0 }, 2, "no controller"},
	} {
		state := &operate.ClusterState{Partitions: []pulsemq.PartitionReplicas{{Topic: "orders", Leader: 1,
			Replicas:  []uint32{1, 2, 3},
			Followers: []pulsemq.Follower{{Node: 2, InSync: true}, {Node: 3, InSync: true}}}}}
		state.Controller = 1
		for id := range uint32(3) {
			state.Nodes = append(state.Nodes, pulsemq.Node{ID: id + 1, Up: true, Voter: true})
		}
		c.change(state)
		if canStop(state, c.node, []alert.Finding{{Alert: alert.CertificateExpired, Subject: "2"}}).Safe {
			t.Errorf("node %d is safe to stop although a certificate has expired", c.node)
		}
		got := canStop(state, c.node, []alert.Finding{{Alert: "CertificateExpires", Subject: "2"}})
		if got.Safe != (c.want == "") || !strings.Contains(strings.Join(got.Problems, "\n"), c.want) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}
