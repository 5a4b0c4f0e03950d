package spec

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

func TestLockoutsAreLiftedOnlyOnRequest(t *testing.T) {
	actual, err := access.NewPolicy([]access.Entry{
		{Name: "cert:listed", Disabled: true},
		{Name: "token:stolen", Disabled: true, Roles: []string{access.RoleAdmin}},
		{Name: "user:gone", Disabled: true},
		{Name: "user:listed", Disabled: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	wanted := Access{Principals: map[string]*access.Entry{"cert:listed": {Name: "cert:listed"}, "user:listed": {Name: "user:listed"}}}
	for options, want := range map[*AccessOptions][]string{
		{}:                          nil,
		{Prune: true}:               {"token:stolen unassign", "user:gone delete"},
		{Enable: true}:              {"cert:listed enable", "user:listed enable"},
		{Prune: true, Enable: true}: {"cert:listed enable", "user:listed enable", "token:stolen delete", "user:gone delete"},
	} {
		var got []string
		for _, c := range wanted.Changes(actual, *options) {
			got = append(got, c.Principal+" "+c.Op.String())
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %+v the changes are %q, want %q", options, got, want)
		}
	}
}

// Whatever a file lists for a user, only pruning ends a deny that applies to it.
func TestOnlyPruningEndsADeny(t *testing.T) {
	reads := []access.Grant{{Right: proto.RightConsume, Prefix: true}}
	shop := &access.Identity{Name: "user:shop"}
	for _, principal := range []string{"User:shop", "user:shop", "User:*", "Role:quarantine"} {
		for _, acls := range [][]access.ACL{nil, {}, accesstest.ACLs("allow " + principal + " read on topic:other")} {
			actual, err := PolicyOf([]access.Entry{{Name: "role:quarantine"}, {Name: shop.Name, Grants: reads, Roles: []string{"role:quarantine"}}},
				accesstest.ACLs("deny "+principal+" read on topic:payments"))
			if err != nil {
				t.Fatal(err)
			}
			wanted := Access{Principals: map[string]*access.Entry{shop.Name: {Name: shop.Name, Grants: reads}},
				ACLs: map[string][]access.ACL{principal: acls}, AllDenies: true}
			for _, o := range []AccessOptions{{}, {Enable: true}, {Prune: true}} {
				after := actual
				if changes := wanted.Changes(actual, o); len(changes) > 0 {
					var rejected *proto.Error
					if after, rejected = actual.Apply(&access.Alteration{Changes: changes}); rejected != nil {
						t.Fatal(rejected)
					}
				}
				if got := after.Permissions(shop).ReadsTopic("payments"); got != o.Prune {
					t.Errorf("with a deny for %s, the ACLs %v and %+v, the user may read: %v", principal, acls, o, got)
				}
			}
		}
	}
}
