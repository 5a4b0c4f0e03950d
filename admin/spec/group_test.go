package spec

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Whatever the file says about a started group, its filter changes only if the file lists the group. The broker counts the loss.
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
					if changes++; c.item.Op != proto.ChangeOpAlterQueue || c.item.AllowDataLoss {
						t.Errorf("the losses of %q are not counted", c.Text)
					}
				}
				if len(plan.Problems) > 0 || (changes == 1) != listed {
					t.Errorf("the plan is %+v, want a change of the group only if the file lists it", plan)
				}
			})
		}
	}
}

// Workers start their own groups, so a file needs to list only those that have settings.
func TestAnUnlistedGroupDiffersOnlyByItsSettings(t *testing.T) {
	for own, differs := range map[string]bool{"": false, "order=key": true} {
		actual := &state{topics: map[string]topicState{"events": topicWith(t, "")},
			groups: map[string]groupState{"reports": {topics: []string{"events"}, own: settingsOf(own)}}}
		plan := newPlanner(Cluster{Groups: map[string]Group{}}, Options{Prune: true}).plan(actual)
		if len(plan.Changes) > 0 || (len(plan.Unresolved) == 1) != differs || len(plan.Unresolved)+len(plan.Warnings) != 1 {
			t.Errorf("with the settings %q, the plan is %+v, want a difference: %v, and otherwise a warning", own, plan, differs)
		}
	}
}
