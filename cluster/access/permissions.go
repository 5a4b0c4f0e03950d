package access

import (
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Permissions are the permissions of one identity under one policy. They are immutable and safe for
// concurrent use. The zero value allows nothing.
type Permissions struct {
	on [len(grantable)]names // by resource
}

// names holds the permissions on one kind of resource.
type names struct {
	exact    map[string]PermissionSet
	prefixes []prefix
	anywhere PermissionSet // on at least one name
}

type prefix struct {
	text        string
	permissions PermissionSet
}

var (
	// Everything has all permissions. It applies to anyone with direct access to the data
	// directory.
	Everything = NewPermissions(onAll(^PermissionSet(0))...)
	// Unauthenticated applies to everyone when authentication is off. It lacks the "secure"
	// permission, so that an unauthenticated client cannot create the first administrator and lock
	// out the owner.
	Unauthenticated = NewPermissions(onAll(^secure)...)
)

// NewPermissions returns the permissions given by grants, which must be valid.
func NewPermissions(grants ...Grant) *Permissions {
	p := new(Permissions)
	p.add(grants)
	return p
}

func (p *Permissions) add(grants []Grant) {
	for _, g := range grants {
		p.on[g.Resource].add(g.Name, g.Prefix, 1<<g.Right|see)
		if g.Right == proto.RightOperate {
			p.on[proto.ResourceTopic].add("", true, see)
			p.on[proto.ResourceGroup].add("", true, see)
			p.on[proto.ResourceTransaction].add("", true, see)
		}
	}
}

func (n *names) add(name string, isPrefix bool, permissions PermissionSet) {
	n.anywhere |= permissions
	if isPrefix {
		n.prefixes = append(n.prefixes, prefix{name, permissions})
		return
	}
	if n.exact == nil {
		n.exact = make(map[string]PermissionSet)
	}
	n.exact[name] |= permissions
}

// forPrefix returns the permissions that apply to every name with the given prefix.
func (n *names) forPrefix(text string) (permissions PermissionSet) {
	for _, p := range n.prefixes {
		if strings.HasPrefix(text, p.text) {
			permissions |= p.permissions
		}
	}
	return permissions
}

// On returns the permissions on a topic, a group, a transactional ID or the cluster. For the
// cluster, name is empty.
func (p *Permissions) On(resource proto.Resource, name string) PermissionSet {
	if resource == proto.ResourceTopic {
		name, _ = proto.ScheduledFor(name) // a schedule topic has its topic's permissions
		if core.IsArchiveTopic(name) {
			name = "" // it could have any topic's jobs, so only a grant on all topics applies
		}
	}
	n := &p.on[resource]
	permissions := n.exact[name] | n.forPrefix(name)
	switch {
	case resource == proto.ResourceTopic && core.IsCoordinatorTopic(name):
		permissions |= see // clients need it to find their coordinator
	case resource == proto.ResourceTransaction && proto.IsSDKTransactionalID(name):
		permissions &^= produce // no grant gives the use of an SDK's ID; see OwnsTransaction
	}
	return permissions
}

// OwnsTransaction reports whether id is one of the transactional IDs that the broker makes for a
// principal's SDK clients. The principal may use and see those without a grant.
func OwnsTransaction(principal, id string) bool {
	slash := strings.LastIndexByte(id, '/')
	return proto.IsSDKTransactionalID(id) && slash > 0 && id[1:slash] == principal
}

// SeesGroup reports whether a group may be listed.
func (p *Permissions) SeesGroup(name string) bool {
	return p.On(proto.ResourceGroup, name)&see != 0
}

// OnAnyTopic returns the permissions that apply to at least one topic.
func (p *Permissions) OnAnyTopic() PermissionSet { return p.on[proto.ResourceTopic].anywhere }

// KeepsReading reports whether p retains every "consume" and "join" permission from an earlier set
// of permissions. Only these two matter, because a client keeps using them after the request that
// checked them has ended.
func (p *Permissions) KeepsReading(before *Permissions) bool {
	const reading = consume | join
	for i := range p.on {
		for name, had := range before.on[i].exact {
			if had&reading&^p.On(proto.Resource(i), name) != 0 {
				return false
			}
		}
		for _, had := range before.on[i].prefixes {
			if had.permissions&reading&^p.on[i].forPrefix(had.text) != 0 {
				return false
			}
		}
	}
	return true
}
