package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAbandon(t *testing.T) {
	type nodes = []core.NodeID
	for name, c := range map[string]struct {
		base, voters, lost, absent nodes
		want                       string // the next base, or part of the error text
	}{
		"a majority is left": {base: nodes{1, 2, 3}, lost: nodes{3}, want: "[1 2 3]"},
		"one is left":        {base: nodes{1, 2, 3}, lost: nodes{2, 3}, want: "[1]"},
		"half is left":       {base: nodes{2, 3}, lost: nodes{3}, want: "[2]"},
		"none is left":       {base: nodes{2}, lost: nodes{2}, want: "[1]"},
		"all three survivors have to be asked": {base: nodes{1, 2, 3, 4, 5, 6, 7},
			lost: nodes{4, 5, 6, 7}, want: "[1 2 3 4]"},
		"the targets of a move are lost": {base: nodes{1}, voters: nodes{1, 2, 3},
			lost: nodes{2, 3}, want: "[1]"},
		"its source is lost": {base: nodes{2}, voters: nodes{3}, lost: nodes{2}, want: "[3]"},
		"another may return": {base: nodes{1, 2, 3}, lost: nodes{2}, absent: nodes{3},
			want: "also has a replica on node 3"},
		"a living node":   {base: nodes{1}, lost: nodes{1}, want: "node 1 is up"},
		"an unknown node": {base: nodes{1}, lost: nodes{8}, want: "no node with ID 8"},
		"no node":         {base: nodes{1}, want: "no nodes given"},
	} {
		for interrupted := range 4 { // commands applied before the request is retried
			m, id := newTestCluster(t, 7), core.PartitionIDFirst
			createPlaced(t, m, "t", 1, 1, 1)
			applyAll(t, m, &PartitionsAssignLeaders{[]LeaderChange{{id, 5, c.base[0], c.base}}},
				&PartitionsActive{[]Active{{id, 5}}})
			if c.voters != nil {
				applyAll(t, m, &PartitionsAssignLeaders{[]LeaderChange{{id, 6, c.voters[0], c.voters}}})
			}
			rules, request := down(append(c.absent, c.lost...)...), &proto.AlterClusterRequest{
				Action: proto.ClusterActionAbandon, Replicas: core.AppendNodeIDs(nil, c.lost)}
			commands, _, err := m.PlanOperation(request, rules)
			if err != nil {
				if !strings.Contains(err.Text, c.want) {
					t.Errorf("%s: %v", name, err)
				}
				continue
			}
			applyAll(t, m, commands[:interrupted]...)
			commands, _, _ = m.PlanOperation(request, rules)
			applyAll(t, m, commands...)
			if a, _ := m.LeaderAssignment(id); fmt.Sprint(a.Base) != c.want ||
				fmt.Sprint(a.Voters) != c.want || !m.Node(c.lost[0]).IsLeaving() {
				t.Errorf("%s, interrupted after %d: %+v", name, interrupted, a)
			}
		}
	}
}
