package spec

import (
	"fmt"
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

func policyWith(t *testing.T, entries []access.Entry, acls ...string) *access.Policy {
	t.Helper()
	policy, err := PolicyOf(entries, accesstest.ACLs(acls...))
	if err != nil {
		t.Fatal(err)
	}
	return policy
}

func applied(t *testing.T, policy *access.Policy, changes []proto.AccessChange) *access.Policy {
	t.Helper()
	for i := range changes {
		var rejected *proto.Error
		if policy, rejected = policy.Apply(&access.Alteration{Changes: changes[i : i+1]}); rejected != nil {
			t.Fatal(rejected)
		}
	}
	return policy
}

func TestAnIgnoredPrincipalKeepsItsACLsInEverySpelling(t *testing.T) {
	for acl, stays := range map[string]bool{
		"deny Cert:app":            true,
		"deny User:app":            true,
		"deny User:ci-1":           true,
		"deny User:CN=app,O=x":     true,
		"deny User:CN=unknown":     true,
		"allow User:O=x,CN=app":    true,
		`allow User:CN=a\,b,O=x`:   true,
		`allow User:O=x\,CN=app`:   false,
		"allow User:CN=unknown":    false,
		"allow User:app":           false,
		"deny User:ci-listed":      false,
		"deny User:other":          false,
		"deny User:CN=listed,OU=x": false,
	} {
		actual := policyWith(t, nil, acl+" read on topic:pay")
		wanted := Access{Principals: map[string]*access.Entry{"cert:listed": {Name: "cert:listed"}}, AllDenies: true,
			ACLs: map[string][]access.ACL{"User:ci-listed": {}}}
		o := AccessOptions{Prune: true, Ignore: Patterns{"cert:app", "cert:a,b", "token:ci-*"}}
		if changes, kept := wanted.Changes(actual, o), wanted.KeptACLs(actual, o); (len(changes) == 0) != stays || len(kept) > 0 {
			t.Errorf("%s has the changes %v, and %v is reported", acl, changes, kept)
		}
	}
}

func TestAListedCertificatesOtherACLsAreReportedButOnlyPruned(t *testing.T) {
	for _, acl := range []string{"allow User:CN=app,O=x", "deny User:CN=app", "deny User:app"} {
		actual := policyWith(t, nil, acl+" read on topic:pay", "allow User:CN=other read on topic:pay")
		wanted := Access{Principals: map[string]*access.Entry{"cert:app": {Name: "cert:app"}}, AllDenies: true}
		if changes, kept := wanted.Changes(actual, AccessOptions{}), wanted.KeptACLs(actual, AccessOptions{}); len(changes) > 0 || len(kept) != 1 {
			t.Errorf("%s has the changes %v, and %v is reported", acl, changes, kept)
		}
		if left := applied(t, actual, wanted.Changes(actual, AccessOptions{Prune: true})).ACLs(); len(left) > 0 {
			t.Errorf("pruning leaves %v", left)
		}
	}
}

func TestPruningEndsARolesDenyOnlyIfTheFileManagesIt(t *testing.T) {
	jailed, writes := []string{"role:jail"}, []access.Grant{{Right: proto.RightProduce, Prefix: true}}
	actual := policyWith(t, []access.Entry{{Name: "role:jail", Grants: writes}, {Name: "user:a", Roles: jailed}, {Name: "token:ci", Roles: jailed}},
		"allow User:* read on topic:*", "deny Role:jail read on topic:pay")
	for _, c := range []struct {
		allDenies, reads, writes bool
		ignore                   Patterns
	}{
		{},
		{allDenies: true, reads: true},
		{allDenies: true, ignore: jailed, writes: true},
		{ignore: jailed, writes: true},
	} {
		wanted := Access{Principals: map[string]*access.Entry{"user:a": {Name: "user:a"}}, AllDenies: c.allDenies,
			ACLs: map[string][]access.ACL{"User:*": accesstest.ACLs("allow User:* read on topic:*")}}
		o := AccessOptions{Prune: true, Ignore: c.ignore}
		changes := wanted.stagedChanges(actual, o)
		after := applied(t, actual, changes)
		for _, name := range []string{"user:a", "token:ci"} {
			has := after.Permissions(&access.Identity{Name: name})
			if has.ReadsTopic("pay") != c.reads || has.On(proto.ResourceTopic, "other").Has(proto.RightProduce) != c.writes {
				t.Errorf("with %+v, %s has the permissions %v on pay", c, name, has.On(proto.ResourceTopic, "pay"))
			}
		}
		if again := wanted.Changes(after, o); len(again) > 0 {
			t.Errorf("with %+v, a second run has the changes %v", c, again)
		}
	}
}

func TestNobodyGainsAccessPartwayThroughALongPlan(t *testing.T) {
	reads := []access.Grant{{Right: proto.RightConsume, Prefix: true}}
	actual := policyWith(t, []access.Entry{{Name: "role:new-jail"}, {Name: "role:old-jail"}, {Name: "role:team"},
		{Name: "user:deleted", Roles: []string{"role:team"}}, {Name: "user:disabled", Roles: []string{"role:team"}},
		{Name: "user:jailed"}, {Name: "user:left", Roles: []string{"role:team"}},
		{Name: "user:moved", Grants: reads, Roles: []string{"role:old-jail"}}},
		"deny Role:old-jail read on topic:pay")
	wanted := Access{AllDenies: true, Principals: map[string]*access.Entry{},
		ACLs: map[string][]access.ACL{"Role:new-jail": accesstest.ACLs("deny Role:new-jail read on topic:pay")}}
	for _, e := range []access.Entry{{Name: "role:new-jail"}, {Name: "role:team", Grants: reads},
		{Name: "user:disabled", Roles: []string{"role:team"}, Disabled: true}, {Name: "user:left"},
		{Name: "user:jailed", Grants: reads, Roles: []string{"role:new-jail"}},
		{Name: "user:moved", Grants: reads, Roles: []string{"role:new-jail"}}} {
		wanted.Principals[e.Name] = &e
	}
	for i := range access.ChangesMax {
		name := fmt.Sprint("token:", i)
		wanted.Principals[name] = &access.Entry{Name: name, Grants: reads}
	}
	// The old role's deny is replaced, and must apply until then.
	changes, policy := wanted.copyChanges(actual, AccessOptions{Prune: true}), actual
	for i := range changes {
		policy = applied(t, policy, changes[i:i+1])
		for _, name := range []string{"user:deleted", "user:disabled", "user:jailed", "user:left", "user:moved"} {
			if e := policy.Entry(name); e != nil && !e.Disabled && policy.Permissions(&access.Identity{Name: name}).ReadsTopic("pay") {
				t.Fatalf("%s may read after change %d, %+v", name, i, changes[i])
			}
		}
	}
}

func TestPruningTakesAwayARoleThatGivesAccessDespiteItsDeny(t *testing.T) {
	team := access.Entry{Name: "role:team", Grants: []access.Grant{{Right: proto.RightConsume, Prefix: true}}}
	for _, role := range []string{"team", "viewer"} {
		assigned := []string{access.Role + role}
		actual := policyWith(t, []access.Entry{team, {Name: "user:a", Roles: assigned}, {Name: "token:ci", Roles: assigned}},
			"deny Role:"+role+" read on topic:pay")
		wanted := Access{Principals: map[string]*access.Entry{team.Name: &team, "user:a": {Name: "user:a"}}}
		o := AccessOptions{Prune: true}
		after := applied(t, actual, wanted.Changes(actual, o))
		if len(after.Entry("user:a").Roles) > 0 || after.Entry("token:ci") != nil || len(after.ACLs()) != 1 {
			t.Errorf("role:%s stays assigned, or loses its deny: %+v", role, wanted.Changes(actual, o))
		}
		if kept := wanted.KeptRoles(actual, o); len(kept) > 0 {
			t.Errorf("%v is reported as kept", kept)
		}
	}
}

func TestNobodyBecomesAnAdministratorPartwayThroughAPlan(t *testing.T) {
	secure := []access.Grant{{Right: proto.RightSecure, Resource: proto.ResourceCluster}}
	admin, team := []string{access.RoleAdmin}, []string{"role:team"}
	actual := policyWith(t, []access.Entry{{Name: "role:old", Grants: secure}, {Name: "role:team", Grants: secure},
		{Name: "user:joins"}, {Name: "user:was-admin", Roles: admin, Disabled: true},
		{Name: "user:was-granted", Grants: secure, Disabled: true}, {Name: "user:was-member", Roles: []string{"role:old"}, Disabled: true}})
	wanted := Access{Principals: map[string]*access.Entry{}}
	for _, e := range []access.Entry{{Name: "role:old"}, {Name: "role:team"}, {Name: "user:joins", Roles: team},
		{Name: "user:was-admin"}, {Name: "user:was-granted"}, {Name: "user:was-member", Roles: []string{"role:old"}}} {
		wanted.Principals[e.Name] = &e
	}
	changes := wanted.stagedChanges(actual, AccessOptions{Enable: true})
	for i := range changes {
		if names := Administrators(applied(t, actual, changes[:i+1])); len(names) > 0 {
			t.Errorf("the administrators are %v after change %d, %+v", names, i, changes[i])
		}
	}
}

func TestAnAdministratorIsDisabledAfterItsSuccessorIsAppointed(t *testing.T) {
	admin := []string{access.RoleAdmin}
	actual := policyWith(t, []access.Entry{{Name: "user:new"}, {Name: "user:old", Roles: admin}})
	wanted := Access{Principals: map[string]*access.Entry{
		"user:new": {Name: "user:new", Roles: admin},
		"user:old": {Name: "user:old", Roles: admin, Disabled: true},
	}}
	changes := wanted.stagedChanges(actual, AccessOptions{})
	for i := range changes {
		if len(Administrators(applied(t, actual, changes[:i+1]))) == 0 {
			t.Errorf("there is no administrator after change %d, %+v", i, changes[i])
		}
	}
}

func TestAPrincipalLosesARoleWithADenyAfterItsOtherRoles(t *testing.T) {
	jail, team := access.Entry{Name: "role:jail"}, access.Entry{Name: "role:team", Grants: []access.Grant{{Right: proto.RightConsume, Prefix: true}}}
	actual := policyWith(t, []access.Entry{jail, team, {Name: "user:left", Roles: []string{jail.Name, team.Name}}},
		"deny Role:jail read on topic:pay")
	wanted := AccessOf(actual)
	wanted.Principals["user:left"] = &access.Entry{Name: "user:left"}
	changes := wanted.stagedChanges(actual, AccessOptions{Prune: true})
	if len(changes) != 2 {
		t.Fatalf("want both roles to be taken away, got %+v", changes)
	}
	if applied(t, actual, changes[:1]).Permissions(&access.Identity{Name: "user:left"}).ReadsTopic("pay") {
		t.Errorf("user:left may read after the first change, %+v", changes[0])
	}
}

// A token's entry disappears with its last role, so a later request can't delete it.
func TestARoleIsDeletedAfterItsTokens(t *testing.T) {
	for _, grants := range [][]access.Grant{nil, {{Right: proto.RightSecure, Resource: proto.ResourceCluster}}} {
		policy := policyWith(t, []access.Entry{{Name: "role:ci", Grants: grants}, {Name: "token:ci", Roles: []string{"role:ci"}}})
		changes := Access{}.stagedChanges(policy, AccessOptions{Prune: true})
		for i := range changes {
			policy = applied(t, policy, changes[i:i+1])
		}
		if policy.Entry("role:ci") != nil || policy.Entry("token:ci") != nil {
			t.Errorf("the changes %+v don't delete both the role and the token", changes)
		}
	}
}
