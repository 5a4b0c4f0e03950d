package replica

import "testing"

func TestOnlyVotersOfTheLastActiveEpochHaveACopy(t *testing.T) {
	for name, c := range map[string]struct {
		assignment LeaderAssignment
		want       bool
	}{
		"three voters":            {LeaderAssignment{Active: true, Voters: Voters{1, 2, 3}}, true},
		"the only replica":        {LeaderAssignment{Active: true, Voters: Voters{1}}, false},
		"a copy is in progress":   {LeaderAssignment{Active: true, Voters: Voters{1}, Target: Voters{1, 2}}, false},
		"this node is the target": {LeaderAssignment{Active: true, Voters: Voters{2}, Target: Voters{1, 2}}, true},
		"new voters are inactive": {LeaderAssignment{Voters: Voters{1, 2, 3}, Base: Voters{1}}, false},
		"an election is running":  {LeaderAssignment{Voters: Voters{1, 2}, Base: Voters{1, 2}}, true},
	} {
		if got := c.assignment.HasOtherCopy(1); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
