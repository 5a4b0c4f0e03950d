package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	readT    = "add_acl allow User:a read on topic:t"
	allT     = "add_acl allow User:a all on topic:t"
	consumeT = "grant consume on topic:t"
	revokeT  = "revoke consume on topic:t"
	unreadT  = "remove_acl allow User:a read on topic:t"
)

// changesOfA parses changes to user:a, as ChangeText writes them.
func changesOfA(text string) (changes []proto.AccessChange) {
	for one := range strings.SplitSeq(text, "; ") {
		verb, rest, _ := strings.Cut(one, " ")
		c := proto.AccessChange{Principal: "user:a"}
		for c.Op.Valid() && c.Op.String() != verb {
			c.Op++
		}
		if c.Grant, _ = ParseGrant(rest); changesACL(&c) {
			c = accesstest.Changes(c.Op, rest)[0]
		} else if c.Op == proto.AccessOpAssign {
			c.Role = rest
		}
		changes = append(changes, c)
	}
	return changes
}

// policyOfA returns a policy with an administrator and the given changes.
func policyOfA(t *testing.T, changes string) *Policy {
	t.Helper()
	p, err := Empty.Apply(&Alteration{Changes: append([]proto.AccessChange{{Principal: "user:ops"},
		{Op: proto.AccessOpAssign, Principal: "user:ops", Role: RoleAdmin}}, changesOfA(changes)...)})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// expanded returns the changes that would be stored, or the error.
func expanded(p *Policy, changes []proto.AccessChange) string {
	changes, err := p.Expand(&Alteration{Changes: changes})
	if err == nil {
		_, err = p.Apply(&Alteration{Changes: changes})
	}
	if err != nil {
		return err.Text
	}
	var texts []string
	for _, c := range changes {
		texts = append(texts, ChangeText(&c))
	}
	return strings.Join(texts, "; ")
}

func steps(changes ...string) string { return strings.Join(changes, "; ") }

func TestAccessChangesExpandToEquivalentACLsAndMissingUsers(t *testing.T) {
	const split = "remove_acl allow User:a all on topic:t; grant produce on topic:t; grant manage on topic:t"
	for _, c := range []struct{ policy, request, want string }{
		{steps("create", consumeT, readT), revokeT, steps(unreadT, revokeT)},
		{readT, revokeT, steps("create", unreadT)},
		{"create; add_acl allow user:a read on group:*", "revoke join on group:*", "remove_acl allow user:a read on group:*"},
		{steps("create", allT), steps(revokeT, "revoke produce on topic:t"), steps(split, "revoke produce on topic:t")},
		{"create; add_acl allow User:a alter on cluster", "revoke secure on cluster",
			"remove_acl allow User:a alter on cluster; grant manage on cluster"},
		{steps("create", consumeT, "add_acl deny User:a read on topic:t", readT+"*", readT+" from 10.0.0.1",
			"add_acl allow User:* read on topic:t", "add_acl allow User:a write on topic:t"), revokeT, revokeT},
		{steps("create", consumeT, readT), steps(revokeT, readT), steps(revokeT, readT)},
		{steps("create", consumeT, allT), steps("remove_acl allow User:a all on topic:t", revokeT),
			steps("remove_acl allow User:a all on topic:t", revokeT)},
		{steps("create", consumeT, readT), unreadT, unreadT},
		{readT + "*", revokeT,
			"user:a has no direct grant of consume on topic:t; the permission comes from: allow User:a read on topic:t*"},

		{readT, "disable; enable", "create; disable; enable"},
		{readT, "create; disable", "create; disable"},
		{"add_acl deny User:a read on topic:t", consumeT, "user:a does not exist"},
	} {
		if got := expanded(policyOfA(t, c.policy), changesOfA(c.request)); got != c.want {
			t.Errorf("%+v:\ngot %s", c, got)
		}
	}
}

func TestRevocationOnTheClusterShowsNoMoreTopics(t *testing.T) {
	got := expanded(policyOfA(t, "create; add_acl allow User:a all on cluster"), changesOfA("revoke secure on cluster"))
	if strings.Contains(got, "grant operate") || !strings.Contains(got, "add_acl allow User:a describe on cluster") {
		t.Errorf("got %s, want Describe to remain an ACL", got)
	}
}

// Release 0.5 applies the same log, and keeps the ACL.
func TestAStoredRevocationImpliesNothing(t *testing.T) {
	if acls := policyOfA(t, steps("create", consumeT, readT, revokeT)).ACLs(); len(acls) != 1 {
		t.Errorf("got the ACLs %v, want one", acls)
	}
}

func TestImpliedChangesCountTowardTheLimit(t *testing.T) {
	var acls, revocations []string
	for i := range ChangesMax / 2 {
		acls, revocations = append(acls, fmt.Sprint(allT, i)), append(revocations, fmt.Sprint(revokeT, i))
	}
	if got := expanded(policyOfA(t, steps(acls...)), changesOfA(steps(revocations...))); !strings.Contains(got, "split it") {
		t.Errorf("got %.200s, want advice to split the request", got)
	}
}

func TestDeletingAnACLRevokesOnlyItsDuplicate(t *testing.T) {
	const create = "allow User:a create on topic:t"
	for _, c := range []struct{ policy, request, implied string }{
		{steps(consumeT, readT), steps(unreadT, unreadT), "; " + revokeT},
		{steps(consumeT, readT, allT), unreadT, steps("", revokeT, allT)},
		{steps(consumeT, readT), steps(unreadT, readT), ""},
		{steps(consumeT, allT), "remove_acl allow User:a all on topic:t", ""},
		{consumeT, "remove_acl deny User:a read on topic:t", ""},
		{"grant manage on topic:t; add_acl " + create, "remove_acl " + create, ""},
	} {
		p := policyOfA(t, steps("create", c.policy))
		if got := expanded(p, p.RevokingGrants(changesOfA(c.request))); got != c.request+c.implied {
			t.Errorf("%+v:\ngot %s", c, got)
		}
	}
}

func TestRulesThatStillAllow(t *testing.T) {
	for _, c := range []struct{ policy, change, want string }{
		{consumeT + "*", unreadT, "grant consume on topic:t* to user:a"},
		{"assign role:admin", revokeT, "grant consume on topic:* to role:admin"},
		{"add_acl allow User:* all on topic:* from 10.0.0.1", revokeT, "allow User:* all on topic:* from 10.0.0.1"},
		{"add_acl allow User:a delete on topic:*", "revoke manage on topic:t", "allow User:a delete on topic:*"},
		{steps(readT+"*", "add_acl deny User:* read on topic:t"), revokeT, ""},
		{"grant produce on topic:t", unreadT, ""},
	} {
		if got := steps(policyOfA(t, steps("create", c.policy)).StillAllowing(changesOfA(c.change)[0])...); got != c.want {
			t.Errorf("%+v:\ngot %s", c, got)
		}
	}
}
