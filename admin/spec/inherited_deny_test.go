package spec

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
)

func TestADeadLetterTopicStaysIfChangingItWouldExposeFailedJobs(t *testing.T) {
	const readAll, denyOrders = "allow User:a read on topic:*; ", "deny User:a read on topic:orders"
	for _, c := range []struct {
		acls        string
		fromGroup   bool // the group has the dead-letter topic, instead of the topic orders
		otherSource bool // the topic returns uses it too, and keeps it
		stays       bool
	}{
		{acls: readAll + denyOrders, stays: true},
		{acls: readAll + denyOrders, otherSource: true, stays: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:returns", otherSource: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead"},
		{acls: readAll + denyOrders + "; allow User:a read on topic:dead"},
		{acls: readAll + "deny User:* all on topic:orders from 10.0.0.1", stays: true},
		{acls: "allow User:a read on topic:* from 10.0.0.0/8; deny User:a read on topic:orders from 10.0.0.1", stays: true},
		{acls: "allow User:a read on topic:* from 10.0.0.0/8; deny User:a read on topic:orders from 192.0.2.1"},
		{acls: readAll + "deny User:a write on topic:orders"},
		{acls: readAll + "deny User:a read on topic:returns"},
		{acls: readAll + "deny User:a read on topic:returns", fromGroup: true, stays: true},
		{acls: denyOrders},
		{acls: "deny Group:contractors read on topic:orders"},
		{acls: readAll + "deny Group:contractors read on topic:orders"},
		{acls: "allow Group:staff read on topic:*; deny Group:contractors read on topic:orders", stays: true},
		{acls: "allow Token:ci read on topic:*; deny Group:contractors read on topic:orders", stays: true},
		{acls: "allow Group:staff read on topic:*; deny Token:ci read on topic:orders", stays: true},
		{acls: "allow Token:other read on topic:*; deny Token:ci read on topic:orders"},
		{acls: "deny User:ANONYMOUS read on topic:orders", stays: true},
		{acls: "allow Group:staff read on topic:*; deny User:ci read on topic:orders", stays: true},
		{acls: "allow Cert:app read on topic:*; deny User:CN=app,O=x read on topic:orders", stays: true},
		{acls: "allow User:CN=app read on topic:*; deny Cert:app read on topic:orders", stays: true},
		{acls: "allow User:CN=app read on topic:*; deny User:app read on topic:orders", stays: true},
		{acls: "allow Cert:app.example.com read on topic:*; deny User:CN=app read on topic:orders", stays: true},
		{acls: "allow User:CN=other read on topic:*; deny User:CN=app read on topic:orders"},
		{acls: "allow Cert:app read on topic:*; deny User:CN=app read on topic:orders; deny Cert:app read on topic:dead"},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 10.0.0.1", stays: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 0.0.0.0/0", stays: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 0.0.0.0/0; deny User:a read on topic:dead from ::/0"},
		{acls: readAll + denyOrders + " from 10.0.0.0/8; deny User:a read on topic:dead from 10.0.0.0/9", stays: true},
		{acls: readAll + denyOrders + " from 10.0.0.0/9; deny User:a read on topic:dead from 10.0.0.0/8"},
	} {
		policy, err := PolicyOf([]access.Entry{{Name: "user:a"}}, accesstest.ACLs(strings.Split(c.acls, "; ")...))
		if err != nil {
			t.Fatal(err)
		}
		const route = "dead.letter.topic=dead"
		actual := &state{groups: map[string]groupState{}, topics: map[string]topicState{"orders": topicWith(t, route),
			"dead": topicWith(t, "dead.letter.topic=dead.again"), "dead.again": topicWith(t, "")}}
		wanted := Cluster{Groups: map[string]Group{"billing": {}}, Topics: map[string]Topic{"orders": {},
			"dead": {Config: settingsOf("dead.letter.topic=dead.again")}, "dead.again": {}}}
		if c.fromGroup {
			actual.topics["orders"], actual.groups["billing"] = topicWith(t, ""), groupState{own: settingsOf(route)}
		}
		if c.otherSource {
			actual.topics["returns"], wanted.Topics["returns"] = topicWith(t, route), Topic{Config: settingsOf(route)}
		}
		plan := newPlanner(wanted, Options{DeniedReaders: DeniedReaders(policy)}).plan(actual)
		if (len(plan.Unresolved) == 1) != c.stays || len(plan.Unresolved)+len(plan.Changes) != 1 || len(plan.Problems) > 0 {
			t.Errorf("%+v has the plan %+v", c, plan)
		}
		plan = newPlanner(wanted, Options{DeniedReaders: DeniedReaders(policy), Prune: true}).plan(actual)
		if (len(plan.Warnings) == 1) != c.stays || len(plan.Changes) != 1 || len(plan.Unresolved) > 0 {
			t.Errorf("with pruning, %+v has the plan %+v", c, plan)
		}
		plan = newPlanner(wanted, Options{CurrentReaders: DeniedReaders(policy)}).plan(actual)
		if plan.RestrictFirst != c.stays || len(plan.Changes) != 1 {
			t.Errorf("if new restrictions replace the deny, %+v has the plan %+v", c, plan)
		}
		plan = newPlanner(wanted, Options{HiddenReaders: true}).plan(actual)
		if len(plan.Warnings) != 1 || len(plan.Changes) != 1 || len(plan.Unresolved) > 0 {
			t.Errorf("for a caller who can't list permissions, %+v has the plan %+v, want the change and a warning", c, plan)
		}
	}
}
