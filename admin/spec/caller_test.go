package spec

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
)

// The plan has every kind of change, and each ACL takes away a permission that one of them needs.
func TestEveryChangeKnowsItsPermissions(t *testing.T) {
	wanted := Cluster{
		Topics: map[string]Topic{"a": {Partitions: new(uint32(2)), Replicas: new(uint16(5)), Config: settingsOf("retention.ms=30d"),
			Schedules: map[string]Schedule{"new": {Cron: "@daily"}}}},
		Queues: map[string]Topic{"q": {}},
		Groups: map[string]Group{"g": {Topics: []string{"a"}, Config: settingsOf("order=key")}},
	}
	planDenying := func(denies ...string) *Plan {
		caller, err := CallerOf(&pulsemq.Access{Caller: "user:ci", ACLs: accesstest.ACLs(append(denies,
			"allow User:ci all on topic:*", "allow User:ci all on group:*", "allow User:ci all on cluster from 10.0.0.1")...),
			Principals: []access.Entry{{Name: "user:ci"}}})
		if err != nil {
			t.Fatal(err)
		}
		a := topicWith(t, "")
		a.schedules = map[string]pulsemq.Schedule{"old": {Name: "old"}}
		return newPlanner(wanted, Options{Prune: true, Caller: caller}).plan(
			&state{topics: map[string]topicState{"a": a, "old": topicWith(t, "dead.letter.topic=a")}})
	}
	plan := planDenying()
	if len(plan.Denials)+len(plan.Problems) > 0 {
		t.Fatalf("without a deny, the plan is %+v", plan)
	}
	for _, c := range plan.Changes {
		if len(c.needs) == 0 {
			t.Errorf("%s %s: %q needs no permission", c.Kind, c.Name, c.Text)
		}
	}
	for _, denied := range []string{"alter on topic:a", "alter_configs on topic:a", "write on topic:a", "read on topic:a",
		"describe on topic:a", "describe_configs on topic:a", "write on topic:q.dead", "read on topic:q", "read on topic:old",
		"read on group:q", "alter_configs on group:g", "describe on group:g", "alter on cluster"} {
		if plan := planDenying("deny User:ci " + denied); len(plan.Denials) == 0 {
			t.Errorf("a caller who is denied %s could start to apply the plan", denied)
		}
	}
}
