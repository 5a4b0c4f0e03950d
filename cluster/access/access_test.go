package access

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func permissions(texts ...string) *Permissions {
	var grants []Grant
	for _, text := range texts {
		g, err := ParseGrant(text)
		if err != nil || GrantText(g) != text {
			panic(fmt.Sprint(text, err))
		}
		grants = append(grants, *g)
	}
	return NewPermissions(grants...)
}

func TestGrants(t *testing.T) {
	for _, c := range []struct {
		grant, wish string
		allowed     bool
	}{
		{"produce on topic:a.*", "produce on topic:a.b", true},
		{"produce on topic:a.*", "see on topic:a.b", true},
		{"produce on topic:a.*", "produce on topic:ab", false},
		{"produce on topic:a", "produce on topic:ab", false},
		{"manage on topic:a*", "consume on topic:a", false},
		{"manage on topic:a*", "manage on group:a", false},
		{"manage on topic:*", "manage on cluster", false},
		{"join on group:a* (exact)", "join on group:ab", false},
		{"join on group:a* (exact)", "join on group:a* (exact)", true},
		{"operate on cluster", "see on group:a", true},
		{"operate on cluster", "consume on topic:a", false},
		{"operate on cluster", "see on transaction:a", true},
		{"operate on cluster", "produce on transaction:a", false},
		{"produce on transaction:a-*", "produce on transaction:a-1", true},
		{"produce on transaction:a-*", "see on transaction:a-1", true},
		{"produce on transaction:a-*", "manage on transaction:a-1", false},
		{"produce on topic:a", "produce on transaction:a", false},
		{"manage on transaction:~user:a/*", "manage on transaction:~user:a/1", true},
	} {
		w, _ := ParseGrant(c.wish)
		if permissions(c.grant).On(w.Resource, w.Name).Has(w.Right) != c.allowed {
			t.Errorf("%+v", c)
		}
	}
}

func TestOnlyTheOwnerMayUseAnSDKTransactionalID(t *testing.T) {
	id := proto.SDKTransactionalID("cert:a/b", "1")
	if permissions := Everything.On(proto.ResourceTransaction, id); permissions != see|manage {
		t.Errorf("an administrator has the permissions %b, want only see and manage", permissions)
	}
	if _, err := ParseGrant("produce on transaction:~cert:a/*"); err == nil {
		t.Error("a grant that could never apply was accepted")
	}
	for principal, want := range map[string]bool{"cert:a/b": true, "cert:a": false, "cert:a/b/1": false} {
		if got := OwnsTransaction(principal, id); got != want {
			t.Errorf("%s owns %s: got %v, want %v", principal, id, got, want)
		}
	}
	if OwnsTransaction("user:a", "xuser:a/1") {
		t.Error("a Kafka client's ID has an owner")
	}
}

func TestTransactionGrantsNeedTheirFeatureLevel(t *testing.T) {
	a := Alteration{Changes: []proto.AccessChange{
		{Op: proto.AccessOpSetQuota, Principal: Default}, // needs an earlier level
		{Op: proto.AccessOpGrant, Grant: &Grant{Resource: proto.ResourceTransaction}}}}
	if got := a.Level(); got != core.LevelTransactions {
		t.Errorf("got %v, want %v", got, core.LevelTransactions)
	}
}

func TestReadAccessAfterAPolicyChange(t *testing.T) {
	before := permissions("consume on topic:ab*", "produce on topic:c")
	for after, keeps := range map[string]bool{"consume on topic:a*": true,
		"consume on topic:ab": false, "consume on topic:abc*": false, "see on topic:*": false} {
		if permissions(after).KeepsReading(before) != keeps {
			t.Error(after)
		}
	}
}

// No allowed pattern matches a topic outside the grant. The test tries all short patterns, anchored
// as the group coordinator anchors them.
func TestPatternsStayWithinTheirGrant(t *testing.T) {
	p, allowed := permissions("consume on topic:a*"), 0
	var extend func(pattern string, more int)
	extend = func(pattern string, more int) {
		if coversPattern(p, pattern) {
			allowed++
			re := regexp.MustCompile("^(?:" + pattern + ")$")
			for _, name := range []string{"b", "A", "ba", "bb", "Ab"} {
				if re.MatchString(name) {
					t.Errorf("%s is allowed and matches %s", pattern, name)
				}
			}
		}
		for part := range strings.FieldsSeq("a b . * ? | ^ $ ( ) (?i) {0}") {
			if more > 0 {
				extend(pattern+part, more-1)
			}
		}
	}
	if extend("", 4); allowed == 0 {
		t.Error("no pattern is allowed")
	}
}

func drawChange(t *rapid.T) proto.AccessChange {
	names := rapid.SampledFrom([]string{"user:a", "cert:a", "role:a", RoleAdmin})
	key := bytes.Repeat([]byte{rapid.Byte().Draw(t, "key")}, 32)
	return proto.AccessChange{Op: proto.AccessOp(rapid.IntRange(0, 11).Draw(t, "op")),
		Principal: names.Draw(t, "of"), Role: names.Draw(t, "role"), KeepOldMs: 1,
		Secret: &proto.AccessSecret{Salt: make([]byte, 16), StoredKey: key, ServerKey: key},
		Quota:  &proto.AccessQuota{Connections: rapid.Uint32Range(0, 1).Draw(t, "quota")},
		Grant: &Grant{Right: proto.Right(rapid.IntRange(1, 4).Draw(t, "right")), Name: "t",
			Resource: proto.Resource(rapid.IntRange(0, 3).Draw(t, "on"))}}
}

func TestChangesKeepTheInvariants(t *testing.T) {
	first, _ := Empty.Apply(&Alteration{Key: Key{1}, Changes: []proto.AccessChange{
		{Principal: "user:a"}, {Principal: "role:a"},
		{Op: proto.AccessOpAssign, Principal: "user:a", Role: RoleAdmin},
		{Op: proto.AccessOpAssign, Principal: "cert:a", Role: "role:a"}}})
	rapid.Check(t, func(t *rapid.T) {
		p := first
		for range 40 {
			before := p.Append(nil)
			next, rejected := p.Apply(&Alteration{Key: Key{2},
				Changes: rapid.SliceOfN(rapid.Custom(drawChange), 1, 2).Draw(t, "changes")})
			if !bytes.Equal(before, p.Append(nil)) {
				t.Fatal("the policy that reactors still read has changed")
			}
			if rejected == nil {
				p = next
			}
			read, err := ParsePolicy(p.Append(nil))
			if err != nil || read.bytes != p.bytes ||
				!bytes.Equal(read.Append(nil), p.Append(nil)) ||
				!read.HadUser() || read.Key() != first.Key() {
				t.Fatalf("%+v is read back as %+v: %v", p, read, err)
			}
			page, _ := Page(p.Entries(), "")
			for _, e := range page {
				for _, role := range e.Roles {
					if p.Entry(role) == nil {
						t.Fatalf("%s would get the rights of a new %s", e.Name, role)
					}
				}
				for _, s := range e.Secrets {
					if s.StoredKey != nil || s.ServerKey != nil {
						t.Fatal("a verifier is shown")
					}
				}
			}
		}
	})
}

func TestPolicyIsBoundedAndPaged(t *testing.T) {
	p := Empty
	for round := range principalsMax/ChangesMax + 1 {
		var a Alteration
		for i := range ChangesMax {
			a.Changes = append(a.Changes,
				proto.AccessChange{Principal: fmt.Sprintf("role:%02d%04d", round, i)})
		}
		if next, err := p.Apply(&a); err == nil {
			p = next
		}
	}
	listed, pages := 0, 0
	for page, more := []Entry{{}}, true; more; pages++ {
		page, more = Page(p.Entries(), page[len(page)-1].Name)
		listed += len(page)
	}
	if listed != principalsMax+len(builtIn) || pages < 2 {
		t.Errorf("%d principals on %d pages", listed, pages)
	}
}
