package spec

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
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
	for options, want := range map[AccessOptions][]string{
		{}:                          nil,
		{Prune: true}:               {"token:stolen unassign", "user:gone delete"},
		{Enable: true}:              {"cert:listed enable", "user:listed enable"},
		{Prune: true, Enable: true}: {"cert:listed enable", "user:listed enable", "token:stolen delete", "user:gone delete"},
	} {
		var got []string
		for _, c := range wanted.Changes(actual, options) {
			got = append(got, c.Principal+" "+c.Op.String())
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %+v the changes are %q, want %q", options, got, want)
		}
	}
}
