package access

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

func TestChangesWithoutEffectAreRejected(t *testing.T) {
	policy, err := NewPolicy([]Entry{{Name: "user:ops", Roles: []string{RoleAdmin}}, {Name: "user:app"}})
	if err != nil {
		t.Fatal(err)
	}
	policy = policy.WithACLs(accesstest.ACLs("deny User:app read on topic:pay*", "deny User:app delete on topic:orders",
		"deny User:app write on topic:orders from 10.0.0.1"))
	type changes = []proto.AccessChange
	disable := func(name string) changes { return changes{{Op: proto.AccessOpDisable, Principal: name}} }
	add := func(acl string) changes { return accesstest.Changes(proto.AccessOpAddACL, acl) }
	grant := func(text string) changes {
		g, err := ParseGrant(text)
		if err != nil {
			t.Fatal(err)
		}
		return changes{{Op: proto.AccessOpGrant, Principal: "user:app", Grant: g}}
	}
	for wantError, cases := range map[bool][]changes{
		true: {disable("token:ci-*"), disable("cert:CN=app"), add("deny Token:ci-* read on topic:t"), add("deny User:ops read on topic:t"),
			add("deny Role:admin read on topic:t"), grant("consume on topic:payroll"), grant("consume on topic:payroll.*")},
		false: {disable("token:ci-1"), add("deny User:* read on topic:t"), add("deny User:CN=app read on group:g*"),
			grant("consume on topic:*"), grant("produce on topic:payroll"), grant("manage on topic:orders"), grant("produce on topic:orders"),
			append(accesstest.Changes(proto.AccessOpRemoveACL, "deny User:app read on topic:pay*"), grant("consume on topic:payroll")...)},
	} {
		for _, c := range cases {
			if err := policy.CheckEffects(c); (err != nil) != wantError {
				t.Errorf("%s %s: got %v, want an error: %v", c[0].Principal, ChangeText(&c[0]), err, wantError)
			}
		}
	}
}
