package core

import (
	"strings"
	"testing"
)

func TestVotersWanted(t *testing.T) {
	// Each letter is the rack of a node, and - is a node without one.
	for nodes, want := range map[string][2]int{ // before and from LevelSafeguards
		"--": {1, 1}, "---": {3, 3}, "----": {3, 3}, "-----": {3, 5}, "-------": {5, 5},
		"aabbc": {3, 5}, "aaaaa": {3, 5}, "aaabb": {3, 5}, "aaabc": {3, 3}, "aaabbc": {3, 5},
		"aaaaabc": {5, 3},
	} {
		racks := strings.Split(nodes, "")
		for i := range racks {
			racks[i] = strings.Trim(racks[i], "-")
		}
		got := [2]int{DesiredVoters(LevelSafeguards-1, racks), DesiredVoters(LevelSafeguards, racks)}
		if got != want {
			t.Errorf("nodes %s get %v voters, want %v", nodes, got, want)
		}
	}
}
