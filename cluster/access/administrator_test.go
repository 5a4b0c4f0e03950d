package access

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

var password = []proto.AccessSecret{{Salt: []byte("salt")}}

func TestOnlyAnAdministratorWhoCanSignInCounts(t *testing.T) {
	admin, keeper := []string{RoleAdmin}, []string{"role:keeper"}
	secures := []Grant{{Resource: proto.ResourceCluster, Right: proto.RightSecure}}
	for _, c := range []struct {
		entry Entry
		acls  []string
		with  SignIn
	}{
		{Entry{Name: "user:a", Roles: admin, Secrets: password}, []string{"deny User:* all on cluster"}, Passwords},
		{Entry{Name: "user:a", Roles: admin}, nil, 0},
		{Entry{Name: "user:a", Roles: admin, Secrets: password, Disabled: true}, nil, 0},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, nil, Passwords},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, []string{"deny User:* all on cluster"}, 0},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, []string{"deny User:* all on cluster from 10.0.0.1"}, Passwords},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, []string{"deny User:* all on cluster from 0.0.0.0/0"}, 0},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, []string{"deny User:* all on cluster from ::/0"}, 0},
		{Entry{Name: "user:a", Grants: secures, Secrets: password}, []string{"deny User:* describe on cluster"}, Passwords},
		{Entry{Name: "user:a", Secrets: password}, []string{"allow User:a all on cluster from localhost"}, 0},
		{Entry{Name: "user:a", Secrets: password}, []string{"allow User:a all on cluster from ::ffff:10.0.0.0/104"}, 0},
		{Entry{Name: "user:a", Grants: secures}, nil, 0},
		{Entry{Name: "user:a"}, []string{"allow User:a all on cluster"}, 0},
		{Entry{Name: "user:a", Secrets: password}, []string{"allow User:b all on cluster"}, 0},
		{Entry{Name: "user:a", Secrets: password}, []string{"allow User:* alter on cluster"}, AnySignIn},
		{Entry{Name: "user:a", Secrets: password, Roles: keeper}, []string{"allow Role:keeper all on cluster from 10.0.0.0/8"}, Passwords},
		{Entry{Name: "user:a"}, []string{"allow User:CN=ops all on cluster"}, Certificates},
		{Entry{Name: "role:unused", Grants: secures}, nil, 0},
		{Entry{Name: "cert:a", Roles: admin}, nil, Certificates},
		{Entry{Name: "token:a", Grants: secures}, nil, Tokens},
		{Entry{Name: "token:a", Disabled: true}, []string{"allow Token:a all on cluster"}, 0},
		{Entry{Name: "group:a", Roles: admin}, nil, Tokens},
	} {
		p, err := NewPolicy([]Entry{c.entry, {Name: "role:keeper"}})
		if err != nil {
			t.Fatal(err)
		}
		p = p.WithACLs(accesstest.ACLs(c.acls...))
		for _, method := range []SignIn{Passwords, Certificates, Tokens} {
			if got := p.Manageable(method); got != (c.with&method != 0) {
				t.Errorf("%+v with %q and the method %d is manageable: %v", c.entry, c.acls, method, got)
			}
		}
	}
}

// The allows name small ranges, so the test can ask the authorizer about every address in them.
func TestAnAdministratorCountsIfSomeHostIsAllowed(t *testing.T) {
	const addresses = 16
	random := rand.New(rand.NewPCG(1, 2))
	users, err := NewPolicy([]Entry{{Name: "user:a", Secrets: password}})
	if err != nil {
		t.Fatal(err)
	}
	for range 2000 {
		first := netip.MustParseAddr([]string{"10.0.0.0", "255.255.255.240", "2001:db8::"}[random.IntN(3)])
		hosts := []netip.Addr{first}
		for len(hosts) < addresses {
			hosts = append(hosts, hosts[len(hosts)-1].Next())
		}
		var acls []string
		for range 1 + random.IntN(8) {
			acls = append(acls, fmt.Sprintf("%s %s on cluster from %v/%d",
				[]string{"allow User:a", "deny User:a", "deny User:*"}[random.IntN(3)],
				[]string{"all", "alter", "describe"}[random.IntN(3)], hosts[random.IntN(addresses)], first.BitLen()-random.IntN(5)))
		}
		p := users.WithACLs(accesstest.ACLs(acls...))
		want := slices.ContainsFunc(hosts, func(host netip.Addr) bool {
			return p.Permissions(&Identity{Name: "user:a", Host: host}).IsAdmin()
		})
		if got := p.Manageable(Passwords); got != want {
			t.Fatalf("a policy with %q is manageable: %v, want %v", acls, got, want)
		}
	}
}

// Every node runs this check when it applies a change. It is slowest if each allowed host is also denied.
func BenchmarkManageableWithManyHosts(b *testing.B) {
	users, err := NewPolicy([]Entry{{Name: "user:a", Secrets: password}})
	if err != nil {
		b.Fatal(err)
	}
	var acls []string
	for i := range 500 {
		host := fmt.Sprintf("10.%d.%d.1", i/256, i%256)
		acls = append(acls, "allow User:a alter on cluster from "+host, "deny User:a alter on cluster from "+host)
	}
	p := users.WithACLs(accesstest.ACLs(acls...))
	for b.Loop() {
		if p.Manageable(Passwords) {
			b.Fatal("the policy is manageable, but every host is denied")
		}
	}
}

// A client can set quotas without the secure permission, so it may do that while only the admin socket manages users.
func TestQuotasNeedNoAdministratorWhoCanSignIn(t *testing.T) {
	p, err := NewPolicy([]Entry{{Name: "user:root", Roles: []string{RoleAdmin}}, {Name: "user:quotas", Secrets: password}})
	if err != nil {
		t.Fatal(err)
	}
	p.hadUser = true
	create := proto.AccessChange{Op: proto.AccessOpCreate, Principal: "user:shop"}
	limit := proto.AccessChange{Op: proto.AccessOpSetProduceQuota, Principal: "user:shop", Quota: &proto.AccessQuota{ProduceBytes: 1 << 20}}
	if _, e := p.Apply(&Alteration{SignIn: Passwords, Changes: []proto.AccessChange{create, limit}}); e != nil {
		t.Errorf("setting a new user's quota returns %v", e)
	}
	disable := proto.AccessChange{Op: proto.AccessOpDisable, Principal: "user:root"}
	if _, e := p.Apply(&Alteration{SignIn: Passwords, Changes: []proto.AccessChange{create, limit, disable}}); e != ErrLockout {
		t.Errorf("also disabling the administrator returns %v, want the lockout error", e)
	}
}
