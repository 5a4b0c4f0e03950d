package spec

import (
	"fmt"
	"testing"
)

// Whatever the file says about a started group, its filter changes only with a warning of the loss.
func TestAStartedGroupsFilterNeverChangesUnmarked(t *testing.T) {
	for name, groups := range map[string]map[string]Group{
		"removed":        {},
		"renamed":        {"new": {Topics: []string{"events"}, Config: settingsOf("filter=key=refund")}},
		"without filter": {"refunds": {Topics: []string{"events"}}},
		"empty filter":   {"refunds": {Config: settingsOf("filter=")}},
		"wider filter":   {"refunds": {Config: settingsOf("filter=key=*")}},
	} {
		for _, prune := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", prune ", prune), func(t *testing.T) {
				actual := &state{topics: map[string]topicState{"events": topicWith(t, "")},
					groups: map[string]groupState{"refunds": {topics: []string{"events"}, own: settingsOf("filter=key=refund")}}}
				plan := newPlanner(Cluster{Groups: groups}, Options{Prune: prune}).plan(actual)
				_, listed := groups["refunds"]
				changes := 0
				for _, c := range plan.Changes {
					if c.Name != "refunds" {
						continue
					}
					if changes++; c.Loss == "" {
						t.Errorf("%q is not marked as a loss", c.Text)
					}
				}
				if len(plan.Problems) > 0 || (changes == 1) != listed {
					t.Errorf("the plan is %+v, want a change of the group only if the file lists it", plan)
				}
			})
		}
	}
}
