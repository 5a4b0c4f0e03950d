package security

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAReviewShowsNoPasswordsAndNoHiddenNames(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.user("review", "see on topic:orders")
	review := func() *pulsemq.Access {
		return must(s.client(pulsemq.ClientUser("review", secret)).Admin().DescribeAccessForReview(s.ctx))
	}
	before := review()
	check(s.ops.Admin().CreateACLs(s.ctx, accesstest.ACLs("deny User:shop all on topic:orders from 192.0.2.1",
		"deny User:shop read on topic:hidden", "deny User:shop write on topic:orders")...))
	if r := review(); r.Review.AllPrincipals || r.Review.SignInMethods != 0 || len(r.Principals) != 1 || !reflect.DeepEqual(r, before) {
		t.Errorf("a user who may see one topic gets %+v, want only itself, and no sign of other users' denies", r)
	}
	check(s.ops.Admin().CreateACLs(s.ctx, accesstest.ACLs("allow User:review describe on cluster")...))
	if r := review(); r.Review.AllPrincipals || len(r.Principals) != 1 {
		t.Errorf("with only Describe, a user gets the principals %+v, want only itself", r.Principals)
	}
	check(s.ops.Admin().CreateACLs(s.ctx, accesstest.ACLs("allow User:review describe_configs on cluster")...))
	r, all := review(), must(s.ops.Admin().DescribeAccess(s.ctx)).Principals
	if !r.Review.AllPrincipals || r.Complete || len(r.Principals) != len(all) {
		t.Fatalf("a reviewer gets %+v, want all principals without the secure permission", r)
	}
	for i, p := range r.Principals {
		hasData := slices.ContainsFunc(p.Secrets, func(s proto.AccessSecret) bool {
			return len(s.Salt)+len(s.StoredKey)+len(s.ServerKey)+len(s.Verifiers) > 0
		})
		if hasData || len(p.Secrets) != len(all[i].Secrets) {
			t.Errorf("a reviewer sees the passwords of %s as %+v, want %d empty ones", p.Name, p.Secrets, len(all[i].Secrets))
		}
	}
}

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
