package access

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Permissions are the permissions of one identity under one policy. They are immutable and safe for
// concurrent use. The zero value allows nothing.
type Permissions struct {
	layers []*rules // the identity's grants, and the buckets of ACLs that apply to it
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
	granted := new(rules)
	granted.addGrants(grants)
	return &Permissions{layers: []*rules{granted}}
}

func (p *Permissions) covering(resource proto.Resource, s selector) (e effect) {
	for _, layer := range p.layers {
		e = e.plus(layer[resource].covering(s))
	}
	return e
}

func (p *Permissions) anywhere(resource proto.Resource) (e effect) {
	for _, layer := range p.layers {
		e = e.plus(layer[resource].anywhere)
	}
	return e
}

func (p *Permissions) effectOn(resource proto.Resource, name string) effect {
	if resource == proto.ResourceTopic {
		name, _ = proto.ScheduledFor(name) // a schedule topic has its topic's permissions
		if core.IsArchiveTopic(name) {
			name = "" // it could have any topic's jobs
		}
	}
	e := p.covering(resource, selector{name: name})
	if name == "" {
		e.denied = p.anywhere(resource).denied
	}
	return e
}

// On returns the permissions on a topic, a group, a transactional ID or the cluster. An empty name
// stands for the cluster, or for all resources of the type.
func (p *Permissions) On(resource proto.Resource, name string) PermissionSet {
	permissions := p.effectOn(resource, name).permissions()
	if c := composites[resource]; permissions&c.parts == c.parts {
		permissions |= c.whole
	}
	switch {
	case resource == proto.ResourceTopic && core.IsCoordinatorTopic(name):
		permissions |= see | 1<<DescribeConfigs // clients need it to find their coordinator
	case resource == proto.ResourceTopic:
		// As in Kafka, these ACLs on the cluster apply whatever the topic's own ACLs say.
		permissions |= p.anywhere(proto.ResourceCluster).permissions() & (1<<Create | 1<<Delete)
	case resource == proto.ResourceTransaction && proto.IsSDKTransactionalID(name):
		permissions &^= produce // no grant gives the use of an SDK's ID; see OwnsTransaction
	}
	return permissions
}

// Denies reports whether an ACL denies a permission. With an empty name, a deny on any resource of the
// type counts.
func (p *Permissions) Denies(resource proto.Resource, name string, permission proto.Right) bool {
	return p.anywhere(resource).denied.Has(permission) && p.effectOn(resource, name).denied.Has(permission)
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

// ReadsTopic reports whether a subscription's pattern may match a topic.
func (p *Permissions) ReadsTopic(name string) bool {
	return p.On(proto.ResourceTopic, name)&(see|consume) == see|consume
}

// OnAnyTopic reports whether the produce or consume permission applies to at least one topic.
func (p *Permissions) OnAnyTopic(permission proto.Right) bool {
	return p.anywhere(proto.ResourceTopic).permissions().Has(permission) ||
		p.allowsAny(proto.ResourceTopic, allNames, 1<<permission)
}

// allowsAny reports whether one of the wanted permissions applies to one of the selected names.
func (p *Permissions) allowsAny(resource proto.Resource, within selector, wanted PermissionSet) bool {
	whole := p.covering(resource, within)
	if wanted &^= whole.denied; whole.allowed&wanted != 0 {
		return true
	}
	for _, layer := range p.layers {
		if !within.prefix || layer[resource].anywhere.allowed&wanted == 0 {
			continue
		}
		for s := range layer[resource].all {
			if strings.HasPrefix(s.name, within.name) && p.covering(resource, s).permissions()&wanted != 0 {
				return true
			}
		}
	}
	return false
}

// KeepsReading reports whether p retains every "consume" and "join" permission from an earlier set
// of permissions. Only these two matter, because a client keeps using them after the request that
// checked them has ended.
func (p *Permissions) KeepsReading(before *Permissions) bool {
	return p.KeepsReadingPrefix(before, "") && p.keeps(before, proto.ResourceGroup, "", join)
}

// KeepsReadingPrefix is like KeepsReading, but considers only the topics that start with a prefix.
func (p *Permissions) KeepsReadingPrefix(before *Permissions, prefix string) bool {
	return p.keeps(before, proto.ResourceTopic, prefix, consume)
}

// narrowedTo selects those of s's names that start with a prefix, and reports whether there are any.
func (s selector) narrowedTo(prefix string) (selector, bool) {
	if strings.HasPrefix(s.name, prefix) {
		return s, true
	}
	return selector{prefix, true}, s.prefix && strings.HasPrefix(prefix, s.name)
}

// keeps looks for an allow that is gone, and for a deny that is new. It skips the layers that are shared.
func (p *Permissions) keeps(before *Permissions, resource proto.Resource, prefix string, permission PermissionSet) bool {
	for _, layer := range before.layers {
		if slices.Contains(p.layers, layer) {
			continue
		}
		for s, e := range layer[resource].all {
			if s, ok := s.narrowedTo(prefix); ok && e.allowed&permission != 0 && p.covering(resource, s).allowed&permission == 0 &&
				before.covering(resource, s).denied&permission == 0 {
				return false
			}
		}
	}
	for _, layer := range p.layers {
		if layer[resource].anywhere.denied&permission == 0 || slices.Contains(before.layers, layer) {
			continue
		}
		for s, e := range layer[resource].all {
			if s, ok := s.narrowedTo(prefix); ok && e.denied&permission != 0 && before.allowsAny(resource, s, permission) {
				return false
			}
		}
	}
	return true
}
