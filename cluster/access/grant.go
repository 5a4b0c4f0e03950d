package access

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Grant is a permission on a name or a name prefix.
type Grant = proto.AccessGrant

// PermissionSet is a set of permissions.
type PermissionSet uint32

// Has reports whether a permission is in the set. proto.RightNone never is.
func (s PermissionSet) Has(permission proto.Right) bool { return s&(1<<permission) != 0 }

const (
	see     PermissionSet = 1 << proto.RightSee
	produce PermissionSet = 1 << proto.RightProduce
	consume PermissionSet = 1 << proto.RightConsume
	manage  PermissionSet = 1 << proto.RightManage
	join    PermissionSet = 1 << proto.RightJoin
	operate PermissionSet = 1 << proto.RightOperate
	secure  PermissionSet = 1 << proto.RightSecure
)

// grantable lists the permissions that exist for each kind of resource.
var grantable = [...]PermissionSet{
	proto.ResourceTopic:   see | produce | consume | manage,
	proto.ResourceGroup:   see | join | manage,
	proto.ResourceCluster: operate | manage | secure,

	proto.ResourceTransaction: see | produce | manage,
}

// GrantProblem returns the reason why a grant is invalid, or "".
func GrantProblem(g *Grant) string {
	switch {
	case !g.Resource.Valid() || !grantable[g.Resource].Has(g.Right):
		return fmt.Sprintf("%v is not a permission on a %v: the valid permissions are see, produce, consume and manage on a topic; see, join and manage on a group; see, produce and manage on a transaction; and operate, manage and secure on the cluster",
			g.Right, g.Resource)
	case g.Resource == proto.ResourceCluster && (g.Name != "" || g.Prefix):
		return "a grant on the cluster cannot have a name"
	case g.Resource == proto.ResourceCluster || g.Prefix && g.Name == "":
		return ""
	case g.Resource == proto.ResourceGroup:
		return core.GroupNameProblem(g.Name)
	case g.Resource == proto.ResourceTransaction && g.Right == proto.RightProduce &&
		proto.IsSDKTransactionalID(g.Name):
		return "transactional IDs that start with ~ belong to SDK clients; a principal needs no grant to use its own IDs, and can never use another principal's"
	case g.Resource == proto.ResourceTransaction:
		return core.TransactionalIDProblem(g.Name, core.TransactionalIDBytesMax)
	}
	return core.TopicNameProblem(g.Name)
}

// IndexOfGrant returns the index of a grant, ignoring who granted it, or -1.
func IndexOfGrant(grants []Grant, g *Grant) int {
	return slices.IndexFunc(grants, func(has Grant) bool {
		return has.Right == g.Right && has.Resource == g.Resource && has.Name == g.Name &&
			has.Prefix == g.Prefix
	})
}

// The built-in roles.
const (
	RoleAdmin    = Role + "admin"
	RoleOperator = Role + "operator"
	RoleViewer   = Role + "viewer"
)

var builtIn = []*Entry{
	{Name: RoleAdmin, Grants: onAll(produce | consume | join | manage | operate | secure)},
	{Name: RoleOperator, Grants: onAll(manage | operate)},
	{Name: RoleViewer, Grants: onAll(operate)},
}

// BuiltIn reports whether name is a built-in role, which cannot be changed.
func BuiltIn(name string) bool {
	return name == RoleAdmin || name == RoleOperator || name == RoleViewer
}

// onAll grants the permissions on every resource to which they apply.
func onAll(permissions PermissionSet) (grants []Grant) {
	for i, possible := range grantable {
		resource := proto.Resource(i)
		for permission := proto.RightSee; permission.Valid(); permission++ {
			if (permissions & possible).Has(permission) {
				grants = append(grants, Grant{Right: permission, Resource: resource,
					Prefix: resource != proto.ResourceCluster})
			}
		}
	}
	return grants
}
