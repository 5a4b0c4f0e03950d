package netio

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

// Principal is the identity that connections act as. It is shared by a reactor's connections that
// have the same name and groups.
type Principal struct {
	Name        string
	permissions *access.Permissions // on any host; requests use Conn.Permissions

	// The other fields are zero for Anonymous and unauthenticated.
	key            string
	hash           uint32           // of its name; never 0
	identity       *access.Identity // for its name and groups
	connections    int
	version        uint64                    // the authState.version of permissions, quota and authorizations
	authorizations map[string]*authorization // by Policy.ACLKey
	quota          proto.AccessQuota
	meter          *meter
	memory         memory.Account
	partialBytes   int // of its batches that have only partly arrived

	// used holds the permissions that have been used and audited, and are still granted.
	used map[object]access.PermissionSet
}

// object is the resource that a permission applies to.
type object struct {
	resource proto.Resource
	name     string
}

var (
	// Anonymous is the principal of connections that have not authenticated and don't need to.
	Anonymous = &Principal{Name: access.Anonymous, permissions: access.Unauthenticated}
	// unauthenticated is the principal of connections that have yet to authenticate.
	unauthenticated = &Principal{Name: Anonymous.Name, permissions: new(access.Permissions)}
)

// applyPolicy updates the principal's permissions and quota from the current policy.
func (p *Principal) applyPolicy(g *authState) {
	if p.version == g.version {
		return
	}
	p.version, p.authorizations = g.version, make(map[string]*authorization)
	next := p.authorizationOf(g, p.identity).permissions
	p.permissions, p.quota = next, g.policy.QuotaOf(p.identity, next)
	for o, permissions := range p.used {
		p.used[o] = permissions & next.On(o.resource, o.name)
	}
}

// viaSocket marks clients of the socket in the data directory, which need not authenticate.
const viaSocket = "socket"
