package access

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// effect is what some grants and ACLs allow and deny together.
type effect struct {
	allowed, denied                     PermissionSet
	allowedOperations, deniedOperations OperationSet
}

func (e effect) plus(other effect) effect {
	return effect{e.allowed | other.allowed, e.denied | other.denied,
		e.allowedOperations | other.allowedOperations, e.deniedOperations | other.deniedOperations}
}

func (e effect) permissions() PermissionSet { return e.allowed &^ e.denied }

// selector is one name, or all names with a prefix.
type selector struct {
	name   string
	prefix bool
}

var allNames = selector{prefix: true}

// rules is an index of grants or ACLs, by resource type.
type rules [len(grantable)]names

// names holds the rules on one type of resource.
type names struct {
	exact, prefixes map[string]effect
	lengths         []int  // of the prefixes, ascending
	anywhere        effect // on at least one name
}

func (r *rules) addGrants(grants []Grant) {
	for _, g := range grants {
		r[g.Resource].add(selector{g.Name, g.Prefix}, grantEffect(g.Resource, g.Right))
		if g.Right == proto.RightOperate {
			for _, resource := range []proto.Resource{proto.ResourceTopic, proto.ResourceGroup, proto.ResourceTransaction} {
				r[resource].add(allNames, grantEffect(resource, proto.RightSee))
			}
		}
	}
}

func (r *rules) addACL(a *ACL) {
	resource := slices.Index(ACLResources[:], a.Resource)
	if resource < 0 { // there are no delegation tokens
		return
	}
	s := selector{a.Name, a.Prefix}
	if a.Resource == proto.ACLResourceCluster || a.Name == Wildcard && !a.Prefix {
		s = allNames
	}
	r[resource].add(s, aclEffect(proto.Resource(resource), a))
}

func (n *names) add(s selector, e effect) {
	n.anywhere = n.anywhere.plus(e)
	effects := &n.exact
	if s.prefix {
		effects = &n.prefixes
		if i, found := slices.BinarySearch(n.lengths, len(s.name)); !found {
			n.lengths = slices.Insert(n.lengths, i, len(s.name))
		}
	}
	if *effects == nil {
		*effects = make(map[string]effect)
	}
	(*effects)[s.name] = (*effects)[s.name].plus(e)
}

// covering returns the effect of the rules that apply to every selected name.
func (n *names) covering(s selector) (e effect) {
	if !s.prefix {
		e = n.exact[s.name]
	}
	for _, length := range n.lengths {
		if length > len(s.name) {
			break
		}
		e = e.plus(n.prefixes[s.name[:length]])
	}
	return e
}

// all visits the rules in no particular order.
func (n *names) all(yield func(selector, effect) bool) {
	for name, e := range n.prefixes {
		if !yield(selector{name, true}, e) {
			return
		}
	}
	for name, e := range n.exact {
		if !yield(selector{name, false}, e) {
			return
		}
	}
}
