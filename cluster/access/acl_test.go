package access

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func policyWith(acls ...string) *Policy { return Empty.WithACLs(accesstest.ACLs(acls...)) }

var alice = &Identity{Name: "user:alice"}

func TestACLOperations(t *testing.T) {
	const describing = see | 1<<Subscribe
	for acls, want := range map[string]PermissionSet{
		"allow User:* write on topic:foobar":         produce | describing,
		"allow User:* read on topic:f*":              consume | 1<<ResetOffsets | describing,
		"allow User:* create on topic:*":             1 << Create,
		"allow User:* delete on topic:foobar":        1<<Delete | 1<<DeleteRecords | describing,
		"allow User:* alter_configs on topic:foobar": 1<<AlterConfigs | 1<<DescribeConfigs,
		"allow User:* all on cluster":                1<<Create | 1<<Delete,
		"allow User:* all on topic:foo":              0,
		"allow User:* all on topic:**":               0, // the prefix * is not a wildcard
		"allow User:* all on group:foobar":           0,

		"allow User:* write on topic:*; deny User:alice write on topic:foobar":                           describing,
		"allow User:* write on topic:*; deny User:alice describe on topic:foobar":                        produce,
		"allow User:* all on topic:foobar*; deny User:* all on topic:fooa*; deny User:* all on topic:f*": 0,
	} {
		if got := policyWith(strings.Split(acls, "; ")...).Permissions(alice).On(proto.ResourceTopic, "foobar"); got != want {
			t.Errorf("%s: got %b, want %b", acls, got, want)
		}
	}
}

func TestACLPrincipalsAndHosts(t *testing.T) {
	from := func(host, proxy string) Identity {
		return Identity{Name: "user:a", Host: HostOf(host), Proxy: HostOf(proxy)}
	}
	certificate := Identity{Name: "cert:a", Subject: "CN=a,O=b"}
	for _, c := range []struct {
		principal, host string
		id              Identity
		allows, denies  bool
	}{
		{"User:*", "*", certificate, true, true},
		{"User:CN=a,O=b", "*", certificate, true, true},
		{"User:CN=a,O=c", "*", certificate, false, false},
		{"Cert:a", "*", certificate, true, true},
		{"User:a", "*", certificate, false, true},
		{"User:CN=a,O=b", "*", Identity{Name: "token:CN=a,O=b"}, false, true},
		{"Group:g", "*", Identity{Name: "token:a", Groups: []string{"group:g"}}, true, true},
		{"User:a", "10.0.0.1", from("[::ffff:10.0.0.1]:5", ""), true, true},
		{"User:a", "10.0.0.1", from("10.0.0.2:5", ""), false, false},
		{"User:a", "0:0:0:0:0:0:0:1", from("[::1]:5", ""), true, true},
		{"User:a", "example.com", from("10.0.0.1", ""), false, false},
		{"User:a", "10.0.0.0/8", from("10.0.0.1", "10.0.0.2"), true, true},
		{"User:a", "10.0.0.1", from("10.0.0.1", "10.0.0.2"), false, true},
		{"User:a", "10.0.0.2", from("10.0.0.1", "10.0.0.2"), false, true},
		{"User:a", "10.0.0.1", from("", "10.0.0.2"), false, false},
		{"User:a", "10.0.0.1", from("", ""), false, true},
	} {
		rule := c.principal + " read on topic:t from " + c.host
		allows := policyWith("allow " + rule).Permissions(&c.id).ReadsTopic("t")
		denies := !policyWith("allow User:* read on topic:t", "deny "+rule).Permissions(&c.id).ReadsTopic("t")
		if allows != c.allows || denies != c.denies {
			t.Errorf("%+v: the allow applies: %v; the deny applies: %v", c, allows, denies)
		}
	}
}

func TestADenyOverridesGrantsButNotTheAdminRole(t *testing.T) {
	p, _ := NewPolicy([]Entry{{Name: alice.Name, Grants: onAll(consume | manage)}, {Name: "user:ops", Roles: []string{RoleAdmin}}})
	p = p.WithACLs(accesstest.ACLs("deny User:* read on topic:t", "deny User:* delete on topic:t"))
	routes := []DeadLetterRoute{{"dead", "deader"}, {"deader", "dead"}, {"t", "dead"}, {"u", "u.dead"}}
	user, admin := p.Permissions(alice).WithDeadLetters(routes), p.Permissions(&Identity{Name: "user:ops"}).WithDeadLetters(routes)
	for _, name := range []string{"t", "", "dead", "deader", proto.ScheduleTopic("t"), core.ArchiveTopic(core.TopicID{1})} {
		if user.ReadsTopic(name) || !admin.ReadsTopic(name) {
			t.Errorf("%q: the user may read: %v; the administrator: %v", name, user.ReadsTopic(name), admin.ReadsTopic(name))
		}
	}
	if !p.WithACLs(accesstest.ACLs("allow User:alice read on topic:dead")).Permissions(alice).WithDeadLetters(routes).ReadsTopic("dead") {
		t.Error("an allow that names the dead-letter topic does not open it")
	}
	if !user.ReadsTopic("u.dead") || user.On(proto.ResourceTopic, "t")&(manage|1<<Alter) != 1<<Alter {
		t.Error("the denies must remove manage, but not Alter or other topics")
	}
	if got, want := user.Operations(proto.ResourceTopic, "t"), opCreate|opAlter|opDescribe|opDescribeConfigs|opAlterConfigs; got != want {
		t.Errorf("the authorized operations are %b, want %b", got, want)
	}
}

// The model is a plain set of ACLs, which it scans for each decision.
func TestACLsAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, model := Empty, map[ACL]bool{}
		readable := func() (topics []string) {
			for _, name := range strings.Fields("a ab abx ax b x") {
				found := map[bool]bool{}
				for a := range model {
					if a.Principal != "User:bob" && a.Operation != proto.ACLOperationWrite &&
						(a.Name == name || a.Name == "*" || a.Prefix && strings.HasPrefix(name, a.Name)) {
						found[a.Deny] = true
					}
				}
				want := found[false] && !found[true]
				if p.Permissions(alice).ReadsTopic(name) != want {
					t.Fatalf("reading %s: want %v with %v", name, want, model)
				}
				if want {
					topics = append(topics, name)
				}
			}
			return topics
		}
		pick := func(words string) string { return rapid.SampledFrom(strings.Fields(words)).Draw(t, "word") }
		for range 20 {
			before, had := p.Permissions(alice), readable()
			var changes []proto.AccessChange
			for range rapid.IntRange(1, 3).Draw(t, "changes") {
				op, a := proto.AccessOpAddACL, accesstest.ACLs(fmt.Sprintf("%s %s %s on topic:%s", pick("allow allow deny"),
					pick("User:alice user:alice User:* User:bob"), pick("read write all"), pick("a ab b a* ab* *")))[0]
				if len(p.ACLs()) > 0 && rapid.Bool().Draw(t, "remove") {
					op, a = proto.AccessOpRemoveACL, rapid.SampledFrom(p.ACLs()).Draw(t, "ACL")
					delete(model, a)
				} else {
					model[a] = true
				}
				changes = append(changes, proto.AccessChange{Op: op, ACL: &a})
			}
			p, _ = p.Apply(&Alteration{Changes: changes})
			restored, err := ParsePolicy(p.Append(nil))
			if err != nil || restored.Bytes() != p.Bytes() || restored.HasDenies() != p.HasDenies() ||
				!slices.Equal(restored.ACLs(), slices.SortedFunc(maps.Keys(model), CompareACLs)) {
				t.Fatalf("stored %v (%v), want %v", p.ACLs(), err, model)
			}
			after, has := p.Permissions(alice), readable()
			lost := slices.ContainsFunc(had, func(name string) bool { return !slices.Contains(has, name) })
			if after.KeepsReading(before) == lost || after.OnAnyTopic(proto.RightConsume) != (len(has) > 0) {
				t.Fatalf("KeepsReading or OnAnyTopic is wrong after a change from %v to %v", had, has)
			}
		}
	})
}

func TestStoredACLs(t *testing.T) {
	a := &Alteration{Changes: append([]proto.AccessChange{{Op: proto.AccessOpSetTransactionQuota}},
		accesstest.Changes(proto.AccessOpAddACL, "deny User:a all on cluster")...)}
	if a.Level() != core.LevelOperations {
		t.Errorf("an ACL needs %v, want %v", a.Level(), core.LevelOperations)
	}
	stored := policyWith("deny User:a all on cluster").Append(nil)
	for n := 1; n < len(stored); n++ {
		if _, err := ParsePolicy(stored[:n]); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", n, len(stored))
		}
	}
	many := manyACLs(50_000)
	stored = many.Append(nil)
	if p, err := ParsePolicy(stored); err != nil || !bytes.Equal(p.Append(nil), stored) || len(stored) > many.Bytes() {
		t.Errorf("%d bytes, estimated as %d, don't survive a snapshot: %v", len(stored), many.Bytes(), err)
	}
}

func TestDeletingAUserRemovesOnlyItsAllows(t *testing.T) {
	p, _ := NewPolicy([]Entry{{Name: alice.Name, Secrets: password}})
	acls := accesstest.ACLs("allow User:alice all on cluster", "deny User:alice read on topic:t", "allow User:bob all on cluster")
	if p = p.WithACLs(acls); !p.Manageable(Passwords) {
		t.Error("a user with All on the cluster does not count as an administrator")
	}
	p, _ = p.Apply(&Alteration{Changes: []proto.AccessChange{{Op: proto.AccessOpDelete, Principal: alice.Name}}})
	if !slices.Equal(p.ACLs(), acls[1:]) || p.Manageable(Passwords) {
		t.Errorf("got %v (manageable: %v), want %v and no administrator", p.ACLs(), p.Manageable(Passwords), acls[1:])
	}
	p, err := p.Apply(&Alteration{Changes: []proto.AccessChange{{Op: proto.AccessOpDelete, Principal: "user:bob"}}})
	if err != nil || p.HasACL(acls[2]) {
		t.Errorf("a principal that has only ACLs was not deleted: %v", err)
	}
}

// manyACLs returns a policy whose ACLs all apply to alice.
func manyACLs(count int) *Policy {
	acls := make([]ACL, count)
	for i := range acls {
		acls[i] = ACL{Principal: "User:alice", Host: Wildcard, Resource: proto.ACLResourceTopic,
			Name: fmt.Sprint("t", i, "."), Prefix: i%2 == 0, Operation: proto.ACLOperationRead, Deny: i%5 == 4}
	}
	return Empty.WithACLs(acls)
}

// BenchmarkAddACL measures one change among 10,000 ACLs, with the work that it causes on a reactor.
func BenchmarkAddACL(b *testing.B) {
	p := manyACLs(10_000)
	before := p.Permissions(alice)
	a := &Alteration{Changes: accesstest.Changes(proto.AccessOpAddACL, "allow User:alice read on topic:new")}
	for b.Loop() {
		if next, _ := p.Apply(a); !next.Permissions(alice).KeepsReading(before) {
			b.Fatal("an allow removed a permission")
		}
	}
}
