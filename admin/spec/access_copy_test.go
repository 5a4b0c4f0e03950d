package spec

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

var copyTime = time.Unix(1_000_000, 0)

// changedPolicy applies changes as a broker would, and fails the test if it would reject them.
func changedPolicy(t *testing.T, p *access.Policy, changes []proto.AccessChange) *access.Policy {
	t.Helper()
	for batch := range slices.Chunk(changes, access.ChangesMax) {
		a := &access.Alteration{Changes: batch, AtMs: uint64(copyTime.UnixMilli())}
		var err *proto.Error
		if a.Changes, err = p.Expand(a); err == nil {
			p, err = p.Apply(a)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// policyAfter applies lines of the form "PRINCIPAL OPERATION [ARGUMENT]".
func policyAfter(t *testing.T, p *access.Policy, lines ...string) *access.Policy {
	t.Helper()
	var changes []proto.AccessChange
	for _, line := range lines {
		words := append(strings.SplitN(line, " ", 3), "")
		c, argument := proto.AccessChange{Principal: words[0]}, words[2]
		var err error
		switch words[1] {
		case "password", "rotate":
			c.Op = proto.AccessOpSetSecret
			if c.Secret, err = sasl.Verifier("a long enough password "+argument, []byte("sixteen bytes...")); words[1] == "rotate" {
				c.KeepOldMs = 60_000
			}
		case "grant", "revoke":
			c.Op = map[string]proto.AccessOp{"grant": proto.AccessOpGrant, "revoke": proto.AccessOpRevoke}[words[1]]
			c.Grant, err = access.ParseGrant(argument)
		case "quota":
			c.Op, c.Quota = proto.AccessOpSetQuota, &proto.AccessQuota{Connections: 5, TransactionalIDs: 200}
		case "allow", "deny":
			acl := access.ACL{Principal: c.Principal, Host: "*", Resource: proto.ACLResourceTopic, Name: argument,
				Operation: proto.ACLOperationAll, Deny: words[1] == "deny"}
			if argument == access.ClusterName {
				acl.Resource = proto.ACLResourceCluster
			}
			c = proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &acl}
		default:
			for c.Role = argument; c.Op.Valid() && c.Op.String() != words[1]; {
				c.Op++
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, c)
	}
	return changedPolicy(t, p, changes)
}

func policyWithOps(t *testing.T, lines ...string) *access.Policy {
	t.Helper()
	return policyAfter(t, access.Empty, append([]string{"user:ops create", "user:ops assign role:admin"}, lines...)...)
}

func mustPlan(t *testing.T, c AccessCopy) *AccessPlan {
	t.Helper()
	if c.Caller.Name == "" {
		c.Caller.Name = "user:ops"
	}
	plan, err := c.Plan(copyTime)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func changeTexts(changes []proto.AccessChange) string {
	var texts []string
	for i := range changes {
		texts = append(texts, strings.TrimSpace(changes[i].Principal+" "+access.ChangeText(&changes[i])))
	}
	return strings.Join(texts, "; ")
}

// Each state is copied over each other one, as if the mirror had missed everything in between.
func TestACopyMakesAnyTwoPoliciesEqual(t *testing.T) {
	states := []*access.Policy{policyWithOps(t)}
	for _, line := range []string{"user:shop create", "user:shop password a", "user:shop rotate b", "user:shop rotate c",
		"user:shop drop_old_secret", "user:shop password a", "user:shop disable", "user:shop enable", "role:readers create",
		"role:readers grant consume on topic:a*", "user:shop assign role:readers", "group:staff assign role:readers",
		"User:shop allow orders", "user:shop grant produce on topic:orders", "User:* deny audit", "token:stolen disable",
		"user:shop quota", "default quota", "role:readers delete", "user:shop delete"} {
		states = append(states, policyAfter(t, states[len(states)-1], line))
	}
	contents := func(p *access.Policy) (text string) {
		for _, e := range p.Entries() {
			text += fmt.Sprintln(*e)
		}
		return text + fmt.Sprint(p.ACLs())
	}
	for i, from := range states {
		for j, to := range states {
			plan := mustPlan(t, AccessCopy{From: from, To: to})
			result := changedPolicy(t, to, plan.Changes)
			if contents(result) != contents(from) {
				t.Fatalf("state %d over %d: after %s, got\n%s\nwant\n%s", i, j, changeTexts(plan.Changes), contents(result), contents(from))
			}
			if again := mustPlan(t, AccessCopy{From: from, To: result}); len(again.Changes) > 0 {
				t.Fatalf("state %d over %d: a second copy would %s", i, j, changeTexts(again.Changes))
			}
			changedPolicy(t, to, plan.Revocations())
		}
	}
}

func TestAnExpiredPasswordIsNotCopied(t *testing.T) {
	from := policyWithOps(t, "user:shop create", "user:shop password a", "user:shop rotate b")
	for after, want := range map[time.Duration]string{
		20 * time.Second: "user:shop create; user:shop set_secret; user:shop set_secret, keep the old one for 40s",
		time.Minute:      "user:shop create; user:shop set_secret",
	} {
		plan, err := AccessCopy{From: from, To: policyWithOps(t)}.Plan(copyTime.Add(after))
		if err != nil || changeTexts(plan.Changes) != want {
			t.Errorf("after %v: got %q and %v, want %q", after, changeTexts(plan.Changes), err, want)
		}
	}
}

func TestACopyLeavesTheDestinationsAdministratorsAlone(t *testing.T) {
	from := policyWithOps(t, "user:ops password theirs", "user:ops disable", "User:mirror deny orders", "role:shared create",
		"user:alice create", "user:alice assign role:admin", "user:alice password new")
	to := policyWithOps(t, "user:ops password ours", "user:alice create", "user:alice assign role:admin", "user:alice password old",
		"role:own create", "role:own grant secure on cluster", "role:shared create", "role:shared grant see on topic:a",
		"user:mirror create", "user:mirror assign role:own", "user:mirror assign role:shared", "group:site assign role:admin",
		"Cert:dba allow kafka-cluster", "user:monitor create")
	for name, c := range map[string]struct {
		copy                AccessCopy
		changes, kept, held string
	}{
		"by default": {AccessCopy{Caller: access.Identity{Name: "user:mirror"}},
			"user:monitor delete", "[role:own user:mirror]", "[cert:dba group:site role:shared user:alice user:ops]"},
		"with names": {AccessCopy{Caller: access.Identity{Name: "user:mirror"}, Copied: []string{"user:alice", "user:mirror"},
			Keep: []string{"cert:dba", "group:site", "role:shared", "user:monitor", "user:ops"}},
			"user:alice set_secret", "[cert:dba group:site role:own role:shared user:mirror user:monitor user:ops]", "[]"},
		"with a token": {AccessCopy{Caller: access.Identity{Name: "token:1", Groups: []string{"group:site"}}, Copied: []string{"group:site"}},
			"user:monitor delete", "[group:site]", "[cert:dba role:own role:shared user:alice user:mirror user:ops]"},
	} {
		c.copy.From, c.copy.To = from, to
		plan := mustPlan(t, c.copy)
		if changeTexts(plan.Changes) != c.changes || fmt.Sprint(plan.Kept) != c.kept || fmt.Sprint(plan.Held) != c.held {
			t.Errorf("%s: got %q, kept %v and held %v, want %q, %s and %s", name, changeTexts(plan.Changes), plan.Kept, plan.Held,
				c.changes, c.kept, c.held)
		}
	}
}

func TestACopiedAdministratorIsDeleted(t *testing.T) {
	from := policyWithOps(t, "user:alice create", "user:alice assign role:admin")
	first := mustPlan(t, AccessCopy{From: from, To: policyWithOps(t)})
	second := mustPlan(t, AccessCopy{From: policyAfter(t, from, "user:alice delete"), To: from, Copied: first.Copied})
	if got := changeTexts(second.Changes); got != "user:alice delete" {
		t.Errorf("got %q, want the deletion", got)
	}
}

func TestACopyFailsIfItWouldWipeOrLockOut(t *testing.T) {
	to := policyWithOps(t, "user:mirror create", "user:mirror grant secure on cluster")
	c := AccessCopy{From: access.Empty, To: to, Caller: access.Identity{Name: "user:mirror"}}
	if _, err := c.Plan(copyTime); !errors.Is(err, ErrNoPrincipals) {
		t.Errorf("from an empty policy, got %v, want %v", err, ErrNoPrincipals)
	}
	c.From = policyWithOps(t, "User:* deny kafka-cluster")
	if _, err := c.Plan(copyTime); !strings.Contains(fmt.Sprint(err), "secure permission from user:mirror") {
		t.Errorf("with a deny for everyone, got %v, want an error about the caller", err)
	}
}

func TestRevocationsGiveNoAccess(t *testing.T) {
	to := policyWithOps(t, "user:shop create", "user:shop password a", "user:shop grant see on topic:a", "user:gone create",
		"user:back create", "user:back disable", "token:found disable", "User:* deny old")
	from := policyWithOps(t, "user:shop create", "user:shop password b", "user:shop grant see on topic:b", "user:new create",
		"user:new password c", "user:back create", "token:stolen disable", "User:* deny new", "User:shop allow c")
	const want = "user:shop set_secret; add_acl deny User:* all on topic:new; token:stolen disable; user:shop revoke see on topic:a; user:gone delete"
	if got := changeTexts(mustPlan(t, AccessCopy{From: from, To: to}).Revocations()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestACopyDoesNotAssignAProtectedRoleThatDiffers(t *testing.T) {
	both := []string{"role:site create", "role:same create", "user:old create", "user:back create", "user:back assign role:site"}
	from := policyWithOps(t, append(both, "role:site grant see on topic:a", "user:old assign role:site",
		"user:new create", "user:new assign role:site", "user:new assign role:same")...)
	to := policyWithOps(t, append(both, "role:site grant secure on cluster", "user:back disable",
		"user:mirror create", "user:mirror assign role:site", "user:mirror assign role:same")...)
	for _, keep := range [][]string{nil, {"role:site"}} {
		plan := mustPlan(t, AccessCopy{From: from, To: to, Caller: access.Identity{Name: "user:mirror"}, Keep: keep})
		result := changedPolicy(t, to, plan.Changes)
		if got := fmt.Sprint(Administrators(result), result.Entry("user:new").Roles); got != "[user:mirror user:ops] [role:same]" {
			t.Errorf("keeping %v: got the administrators and the new user's roles %s", keep, got)
		}
		const want = "[role:site] [user:back: role:site user:new: role:site user:old: role:site]"
		if got := fmt.Sprint(plan.Held, plan.Withheld); got != want {
			t.Errorf("keeping %v: the plan reports %s, want %s", keep, got, want)
		}
	}
}
