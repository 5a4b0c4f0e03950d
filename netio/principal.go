package netio

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Principal is on whose behalf connections act. Those of one reactor with the same name and groups
// share it.
type Principal struct {
	Name        string
	permissions *access.Permissions

	// The rest is zero without a login.
	key         string
	identity    *access.Identity // for its name and groups
	connections int
	policy      *access.Policy // that permissions and quota are from
	narrowed    uint32         // counts the times that a right to read was lost
	quota       proto.AccessQuota
	creation    *mail.Quota // nil without a quota on topics, partitions or groups
	meter       *meter
	reserved    int // bytes of its Reservations

	// The rights that have been used: they are still allowed, and stand in the audit log.
	used       map[object]access.Rights
	usedTopics map[core.PartitionID]access.Rights // by their first partitions, for speed
}

// object is what a right is on.
type object struct {
	resource proto.Resource
	name     string
}

var (
	// Anonymous is everybody where no login is required.
	Anonymous = &Principal{Name: "anonymous", permissions: access.Unguarded}
	// stranger is everybody who has yet to log in.
	stranger = &Principal{Name: Anonymous.Name, permissions: new(access.Permissions)}
)

// follow takes what a policy says of the principal.
func (p *Principal) follow(policy *access.Policy) {
	if p.policy == policy {
		return
	}
	next := access.Everything
	if p.identity.Via != viaSocket {
		next = policy.Permissions(p.identity)
	}
	if !next.KeepsReading(p.permissions) {
		p.narrowed++
	}
	p.policy, p.permissions, p.quota = policy, next, policy.QuotaOf(p.Name, next)
	p.creation = p.creationQuota()
	clear(p.usedTopics)
	for o, rights := range p.used {
		p.used[o] = rights & next.On(o.resource, o.name)
	}
}

// viaSocket is how a client has come that needs no login: by the socket in the data folder.
const viaSocket = "socket"
