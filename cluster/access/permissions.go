package access

import (
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Permissions are the rights of one identity under one policy. They never change, so any thread may
// ask them. The zero value allows nothing.
type Permissions struct {
	on [len(grantable)]names // by resource
}

// names are the rights on one kind of resource.
type names struct {
	exact    map[string]Rights
	prefixes []prefix
	anywhere Rights // on at least one name
}

type prefix struct {
	text   string
	rights Rights
}

var (
	// Everything is for whoever can open the data folder.
	Everything = NewPermissions(onAll(^Rights(0))...)
	// Unguarded is for everybody where no login is required. It lacks secure: a stranger must not
	// make the first administrator and lock the owner out.
	Unguarded = NewPermissions(onAll(^secure)...)
)

// NewPermissions returns what some valid grants allow.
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
		}
	}
}

func (n *names) add(name string, isPrefix bool, rights Rights) {
	n.anywhere |= rights
	if isPrefix {
		n.prefixes = append(n.prefixes, prefix{name, rights})
		return
	}
	if n.exact == nil {
		n.exact = make(map[string]Rights)
	}
	n.exact[name] |= rights
}

// below are the rights on every name that begins with a text.
func (n *names) below(text string) (rights Rights) {
	for _, p := range n.prefixes {
		if strings.HasPrefix(text, p.text) {
			rights |= p.rights
		}
	}
	return rights
}

// On are the rights on a topic or group, or on the cluster, whose name is empty.
func (p *Permissions) On(resource proto.Resource, name string) Rights {
	if resource == proto.ResourceTopic {
		name, _ = proto.ScheduledFor(name) // a schedule topic has the rights of its topic
	}
	n := &p.on[resource]
	rights := n.exact[name] | n.below(name)
	if resource == proto.ResourceTopic && name == core.GroupsTopic {
		rights |= see // members find their coordinator by it
	}
	return rights
}

// SeesGroup says whether a group may be listed.
func (p *Permissions) SeesGroup(name string) bool {
	return p.On(proto.ResourceGroup, name)&see != 0
}

// OnAnyTopic are the rights on at least one topic.
func (p *Permissions) OnAnyTopic() Rights { return p.on[proto.ResourceTopic].anywhere }

// KeepsReading says whether p allows every consume and join that was allowed before. Those are the
// rights whose use outlasts a request.
func (p *Permissions) KeepsReading(before *Permissions) bool {
	const reading = consume | join
	for i := range p.on {
		for name, had := range before.on[i].exact {
			if had&reading&^p.On(proto.Resource(i), name) != 0 {
				return false
			}
		}
		for _, had := range before.on[i].prefixes {
			if had.rights&reading&^p.on[i].below(had.text) != 0 {
				return false
			}
		}
	}
	return true
}
