package security

import (
	"fmt"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

func TestSDKManagesManyACLs(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	admin, acls := s.ops.Admin(), make([]pulsemq.ACL, 10_000)
	for i := range acls {
		acls[i] = pulsemq.ACL{Principal: fmt.Sprintf("User:u%05d", i), Host: "*", Resource: proto.ACLResourceTopic,
			Name: "orders", Operation: proto.ACLOperationRead}
	}
	s.says(admin.CreateACLs(s.ctx, append(acls, pulsemq.ACL{Deny: true})...), "INVALID_REQUEST")
	if stored := must(admin.ACLs(s.ctx)); len(stored) > 0 {
		t.Fatalf("%d allows were stored although the deny was rejected", len(stored))
	}
	acls[0].Deny = true
	check(admin.CreateACLs(s.ctx, acls...))
	if stored := must(admin.ACLs(s.ctx)); !slices.Equal(stored, acls) {
		t.Errorf("the %d listed ACLs differ from the %d created ones", len(stored), len(acls))
	}

	s.user("u00007")
	own := must(s.client(pulsemq.ClientUser("u00007", secret)).Admin().DescribeAccessWithACLs(s.ctx))
	if !own.OnlyOwnACLs || !slices.Equal(own.ACLs, acls[7:8]) {
		t.Errorf("a user without permissions sees %d ACLs, want only its own", len(own.ACLs))
	}

	// Release 0.4 backs up users with this request.
	old, backup := s.user("backup", "secure on cluster"), &proto.DescribeAccessRequest{WithVerifiers: true}
	s.says(old.Call(s.ctx, backup, new(proto.DescribeAccessResponse)), "would omit")
	check(admin.DeleteACLs(s.ctx, acls[:9_999]...))
	check(old.Call(s.ctx, backup, new(proto.DescribeAccessResponse)))
	if stored := must(admin.ACLs(s.ctx)); !slices.Equal(stored, acls[9_999:]) {
		t.Errorf("%d ACLs are left, want the last one", len(stored))
	}
}
