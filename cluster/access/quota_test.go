package access

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAnOlderClientKeepsTheQuotaOnTransactionalIDs(t *testing.T) {
	p := Empty
	apply := func(want proto.AccessQuota, changes ...proto.AccessChange) {
		t.Helper()
		var err *proto.Error
		if p, err = p.Apply(&Alteration{Changes: changes}); err != nil {
			t.Fatal(err)
		}
		if got := p.QuotaOf(&Identity{Name: "cert:app"}, new(Permissions)); got != want {
			t.Fatalf("the quota is %+v, want %+v", got, want)
		}
	}
	first := proto.AccessQuota{Groups: 1, TransactionalIDs: 160}
	apply(first, QuotaChanges(Default, proto.AccessQuota{}, first)...)
	second := proto.AccessQuota{Groups: 2, TransactionalIDs: 160}
	apply(second, proto.AccessChange{Op: proto.AccessOpSetQuota, Principal: Default, Quota: &proto.AccessQuota{Groups: 2}})
	third := proto.AccessQuota{Groups: 2}
	apply(third, QuotaChanges(Default, second, third)...)
}

func TestQuotaPrecedence(t *testing.T) {
	type quota = proto.AccessQuota
	set := func(principal string, q quota) proto.AccessChange {
		return proto.AccessChange{Op: proto.AccessOpSetQuota, Principal: principal, Quota: &q}
	}
	large := quota{ProduceBytes: 9000, FetchBytes: 9001, Connections: 92, Topics: 93, Partitions: 94, Groups: 95,
		TransactionalIDs: 96}
	changed, rejected := Empty.Apply(&Alteration{Changes: []proto.AccessChange{
		set(Default, quota{Connections: 50, Groups: 5}),
		set("group:large", large),
		set("group:shop", quota{Connections: 10, Topics: 2}),
		{Op: proto.AccessOpCreate, Principal: "role:app"},
		set("role:app", quota{Connections: 20, Topics: 1}),
		{Op: proto.AccessOpAssign, Principal: "cert:app", Role: "role:app"},
		{Op: proto.AccessOpAssign, Principal: "group:apps", Role: "role:app"},
		{Op: proto.AccessOpAssign, Principal: "group:ops", Role: RoleAdmin},
		set("token:own", quota{Connections: 1}),
	}})
	if rejected != nil {
		t.Fatal(rejected)
	}
	p, err := ParsePolicy(changed.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		rule, principal string
		groups          []string
		want            quota
	}{
		{"only the default applies to others", "token:a", []string{"group:other"}, quota{Connections: 50, Groups: 5}},
		{"a role overrides the default", "cert:app", nil, quota{Connections: 20, Topics: 1, Groups: 5}},
		{"a group sets every limit", "token:a", []string{"group:large"}, large},
		{"the highest value wins", "token:a", []string{"group:apps", "group:shop"},
			quota{Connections: 20, Topics: 2, Groups: 5}},
		{"the principal's own limit wins", "token:own", []string{"group:shop"}, quota{Connections: 1, Topics: 2, Groups: 5}},
		{"an administrator has only its own", "token:own", []string{"group:ops", "group:shop"}, quota{Connections: 1}},
	} {
		id := &Identity{Name: test.principal, Groups: test.groups}
		if got := p.QuotaOf(id, p.Permissions(id)); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.rule, got, test.want)
		}
	}
}
