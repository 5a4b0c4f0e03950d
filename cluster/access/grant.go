package access

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Grant is a right on a name, or on a prefix of names.
type Grant = proto.AccessGrant

// Rights is a set of rights.
type Rights uint8

// Has says whether a right is in the set. proto.RightNone is in none.
func (s Rights) Has(right proto.Right) bool { return s&(1<<right) != 0 }

const (
	see     Rights = 1 << proto.RightSee
	produce Rights = 1 << proto.RightProduce
	consume Rights = 1 << proto.RightConsume
	manage  Rights = 1 << proto.RightManage
	join    Rights = 1 << proto.RightJoin
	operate Rights = 1 << proto.RightOperate
	secure  Rights = 1 << proto.RightSecure
)

// grantable are the rights that there are on each resource.
var grantable = [...]Rights{
	proto.ResourceTopic:   see | produce | consume | manage,
	proto.ResourceGroup:   see | join | manage,
	proto.ResourceCluster: operate | manage | secure,
}

// GrantProblem says why a grant makes no sense, or "".
func GrantProblem(g *Grant) string {
	switch {
	case !g.Resource.Valid() || !grantable[g.Resource].Has(g.Right):
		return fmt.Sprintf("%v is not a permission on a %v: topics have see, produce, consume and manage; groups have see, join and manage; the cluster has operate, manage and secure",
			g.Right, g.Resource)
	case g.Resource == proto.ResourceCluster && (g.Name != "" || g.Prefix):
		return "a grant on the cluster cannot have a name"
	case g.Resource == proto.ResourceCluster || g.Prefix && g.Name == "":
		return ""
	case g.Resource == proto.ResourceGroup:
		return core.GroupNameProblem(g.Name)
	}
	return core.TopicNameProblem(g.Name)
}

// IndexOfGrant finds a grant, whoever gave it; -1 when it is not there.
func IndexOfGrant(grants []Grant, g *Grant) int {
	return slices.IndexFunc(grants, func(has Grant) bool {
		return has.Right == g.Right && has.Resource == g.Resource && has.Name == g.Name &&
			has.Prefix == g.Prefix
	})
}

// The roles that every cluster has.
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

// BuiltIn says whether a role is one that cannot be changed.
func BuiltIn(name string) bool {
	return name == RoleAdmin || name == RoleOperator || name == RoleViewer
}

// onAll grants rights on everything that has them.
func onAll(rights Rights) (grants []Grant) {
	for i, possible := range grantable {
		resource := proto.Resource(i)
		for right := proto.RightSee; right.Valid(); right++ {
			if (rights & possible).Has(right) {
				grants = append(grants, Grant{Right: right, Resource: resource,
					Prefix: resource != proto.ResourceCluster})
			}
		}
	}
	return grants
}
