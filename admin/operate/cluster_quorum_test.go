package operate

import (
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestQuorumHealth(t *testing.T) {
	// Each letter is the rack of a node, in upper case for a voter.
	for _, c := range []struct {
		nodes            string
		level            uint16
		summary, problem string
	}{
		{"ABC", 5, "3 of 3 voters up; the quorum survives 1 more failure", ""},
		{"AAB", 5, "but not the loss of rack a", ""},
		{"AABc", 5, "but not the loss of rack a", "not spread across the racks"},
		{"ABCab", 5, "3 of 3 voters up", "it should have 5"},
		{"ABCab", 4, "3 of 3 voters up", ""},
		{"ABCAB", 5, "survives 2 more failures", ""},
	} {
		state := &ClusterState{}
		state.Controller, state.Level = 1, c.level
		for i, rack := range c.nodes {
			state.Nodes = append(state.Nodes, pulsemq.Node{ID: uint32(i + 1), Address: "node", Up: true,
				Voter: rack < 'a', Rack: strings.ToLower(string(rack))})
		}
		summary, health := state.Quorum().Summary, state.Health()
		if !strings.Contains(summary, c.summary) || health.Healthy != (c.problem == "") ||
			!strings.Contains(strings.Join(health.Problems, ""), c.problem) {
			t.Errorf("%+v: got %q and the problems %q", c, summary, health.Problems)
		}
	}
}
