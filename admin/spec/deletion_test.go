package spec

import (
	"strings"
	"testing"
)

// The file doesn't change the settings that a mirror copies, so the broker would reject the deletion.
func TestPruningRejectsADeadLetterTopicThatAMirrorUses(t *testing.T) {
	const route = "dead.letter.topic=dead"
	for _, user := range []string{KindTopic, KindGroup} {
		for _, mirrored := range []bool{false, true} {
			orders, billing := topicWith(t, route), groupState{topics: []string{"orders"}}
			if user == KindGroup {
				orders, billing.own = topicWith(t, ""), settingsOf(route)
			}
			if mirrored {
				orders.effective["mirror"] = "true"
			}
			actual := &state{topics: map[string]topicState{"orders": orders, "dead": topicWith(t, "")},
				groups: map[string]groupState{"billing": billing}}
			wanted := Cluster{Topics: map[string]Topic{"orders": {}}, Groups: map[string]Group{"billing": {}}}
			plan := newPlanner(wanted, Options{Prune: true, Mirrored: func(string) bool { return true }}).plan(actual)
			rejected := len(plan.Problems) == 1 && strings.Contains(plan.Problems[0].Text, "it is the dead-letter topic of "+user)
			if rejected != mirrored || !mirrored && len(plan.Problems) > 0 {
				t.Errorf("if a %s uses the topic (mirrored: %v), the problems are %+v", user, mirrored, plan.Problems)
			}
		}
	}
}
