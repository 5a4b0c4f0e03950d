package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// ACLChange is a set of changes to ACLs. They are applied atomically, deletions first.
type ACLChange struct {
	Create []operate.ACL `json:"create,omitempty" maxItems:"500" doc:"ACLs to store. Those that exist already are ignored."`
	Delete []operate.ACL `json:"delete,omitempty" maxItems:"500" doc:"ACLs to delete. Each must match a stored ACL exactly. The equivalent grant is revoked too."`
}

func (a *API) aclRoutes() {
	route(a, all, operation("GET /acls", "listACLs", "List ACLs"), listACLs)
	register(a, all, operation("PATCH /acls", "alterACLs", "Create or delete ACLs"), alterACLs)
}

func listACLs(ctx context.Context, c *caller, in *struct {
	Principal string `query:"principal" doc:"List only the ACLs with exactly this principal, such as User:shop."`
}) (List[operate.ACL], error) {
	stored, err := c.Admin().ACLs(ctx)
	var items []operate.ACL
	for _, acl := range stored {
		if in.Principal == "" || acl.Principal == in.Principal {
			items = append(items, operate.ACLOf(acl))
		}
	}
	return listOf(items), err
}

func alterACLs(ctx context.Context, c *caller, in *struct{ Body ACLChange }) (_ *accessChanged, err error) {
	policy := access.Empty
	if len(in.Body.Delete) > 0 {
		if policy, err = wholePolicy(ctx, c); err != nil {
			return nil, err
		}
	}
	var changes []pulsemq.AccessChange
	for i, given := range slices.Concat(in.Body.Delete, in.Body.Create) {
		acl, err := given.Parse()
		if err != nil {
			return nil, err
		}
		op := proto.AccessOpAddACL
		if i < len(in.Body.Delete) {
			op = proto.AccessOpRemoveACL
			if !policy.HasACL(acl) { // success would suggest that the access is gone
				return nil, problemf(http.StatusNotFound, "the ACL %.400q does not exist", access.ACLText(&acl))
			}
		} else if err := operate.CheckACLMatches(acl); err != nil {
			return nil, err
		}
		changes = append(changes, pulsemq.AccessChange{Op: op, ACL: &acl})
	}
	if len(changes) == 0 {
		return nil, operate.Inputf("nothing to change: set create or delete")
	}
	return alterAccess(ctx, c, policy.RevokingGrants(changes))
}
