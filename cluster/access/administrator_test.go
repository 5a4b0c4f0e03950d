package access

import (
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
