package netio

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Principal is the identity that connections act as. It is shared by a reactor's connections that
// have the same name and groups.
type Principal struct {
	Name        string
	permissions *access.Permissions

	// The other fields are zero for Anonymous and unauthenticated.
	key             string
	hash            uint32           // of its name; never 0
	identity        *access.Identity // for its name and groups
	connections     int
	policy          *access.Policy // the source of permissions and quota
	readRevocations uint32         // number of times a read permission was lost
	quota           proto.AccessQuota
	creation        *mail.Quota // nil without a quota on topics, partitions or groups
	meter           *meter
	memory          memory.Account
	partialBytes    int // of its batches that have only partly arrived

	// used holds the permissions that have been used and audited, and are still granted.
	used       map[object]access.PermissionSet
	usedTopics map[core.PartitionID]access.PermissionSet // keyed by first partition, for speed
}

// object is the resource that a permission applies to.
type object struct {
	resource proto.Resource
	name     string
}

var (
	// Anonymous is the principal of connections that have not authenticated and don't need to.
	Anonymous = &Principal{Name: "anonymous", permissions: access.Unauthenticated}
	// unauthenticated is the principal of connections that have yet to authenticate.
	unauthenticated = &Principal{Name: Anonymous.Name, permissions: new(access.Permissions)}
)

// applyPolicy updates the principal's permissions and quota from a policy.
func (p *Principal) applyPolicy(policy *access.Policy) {
	if p.policy == policy {
		return
	}
	next := access.Everything
	if p.identity.Via != viaSocket {
		next = policy.Permissions(p.identity)
	}
	if !next.KeepsReading(p.permissions) {
		p.readRevocations++
	}
	p.policy, p.permissions, p.quota = policy, next, policy.QuotaOf(p.Name, next)
	p.creation = p.creationQuota()
	clear(p.usedTopics)
	for o, permissions := range p.used {
		p.used[o] = permissions & next.On(o.resource, o.name)
	}
}

// viaSocket marks clients of the socket in the data directory, which need not authenticate.
const viaSocket = "socket"
