package access

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Release 0.4 stored each ACL as grants, so a principal can have the same permission in both forms. This
// file defines which are equivalent. See ADR 27.

const (
	opsDescribe = opDescribe | opDescribeConfigs
	opsManage   = opCreate | opDelete | opAlter | opAlterConfigs
)

var equivalents = [len(grantable)][]struct {
	permission proto.Right
	operations OperationSet
}{
	proto.ResourceTopic: {{proto.RightSee, opsDescribe}, {proto.RightConsume, opRead}, {proto.RightProduce, opWrite},
		{proto.RightManage, opsManage}},
	proto.ResourceGroup: {{proto.RightSee, opsDescribe}, {proto.RightJoin, opRead}, {proto.RightManage, opDelete}},
	// Kafka has no operation for aborting another client's transaction. Alter stands for it.
	proto.ResourceTransaction: {{proto.RightSee, opDescribe}, {proto.RightProduce, opWrite}, {proto.RightManage, opAlter}},
	proto.ResourceCluster:     {{proto.RightOperate, opsDescribe}, {proto.RightManage, opAlter}, {proto.RightSecure, opAlter}},
}

// EquivalentPermissions returns the permissions that an ACL's operation stands for. The result for All
// omits "see", because the other permissions imply it.
func EquivalentPermissions(resource proto.Resource, operation proto.ACLOperation) (permissions []proto.Right) {
	for _, e := range equivalents[resource] {
		if e.operations&(1<<operation) != 0 || operation == proto.ACLOperationAll && e.permission != proto.RightSee {
			permissions = append(permissions, e.permission)
		}
	}
	return permissions
}

// scopeOf returns the resources of an ACL, as a grant without a permission. It returns false if grants
// have no such resource type.
func scopeOf(a *ACL) (Grant, bool) {
	resource := slices.Index(ACLResources[:], a.Resource)
	g := Grant{Resource: proto.Resource(resource), Name: a.Name, Prefix: a.Prefix}
	switch {
	case a.Resource == proto.ACLResourceCluster:
		g.Name, g.Prefix = "", false
	case a.Name == Wildcard && !a.Prefix:
		g.Name, g.Prefix = "", true
	}
	return g, resource >= 0
}

// equivalentGrants returns the grants that an ACL stands for. A deny or an ACL for a host has none.
func equivalentGrants(a *ACL) (grants []Grant) {
	g, ok := scopeOf(a)
	if !ok || a.Deny || a.Host != Wildcard {
		return nil
	}
	for _, g.Right = range EquivalentPermissions(g.Resource, a.Operation) {
		grants = append(grants, g)
	}
	return grants
}

// equivalentACLs finds the stored ACLs that stand for a grant. It indexes each principal on first use.
type equivalentACLs map[string]map[Grant][]ACL

// of returns the ACLs that are equivalent to a revoked grant, or nil if the change is not a revocation.
func (index equivalentACLs) of(p *Policy, c *proto.AccessChange) []ACL {
	if c.Op != proto.AccessOpRevoke || c.Grant == nil {
		return nil
	}
	byGrant := index[c.Principal]
	if byGrant == nil {
		byGrant = make(map[Grant][]ACL)
		index[c.Principal] = byGrant
		for _, b := range p.acls.of(c.Principal) {
			for _, a := range b.acls {
				for _, g := range equivalentGrants(&a) {
					byGrant[g] = append(byGrant[g], a)
				}
			}
		}
	}
	return byGrant[Grant{Right: c.Grant.Right, Resource: c.Grant.Resource, Name: c.Grant.Name, Prefix: c.Grant.Prefix}]
}

// aclsIn returns the ACLs of the changes with an operation.
func aclsIn(changes []proto.AccessChange, op proto.AccessOp) map[ACL]bool {
	acls := make(map[ACL]bool)
	for _, c := range changes {
		if c.Op == op && c.ACL != nil {
			acls[*c.ACL] = true
		}
	}
	return acls
}

// KeepingACLs returns changes whose revocations remove no ACLs, except those that the changes remove
// explicitly. It adds the other equivalent ACLs again, which tells Expand to keep them.
func (p *Policy) KeepingACLs(changes []proto.AccessChange) (all []proto.AccessChange) {
	index, removed := equivalentACLs{}, aclsIn(changes, proto.AccessOpRemoveACL)
	for _, c := range changes {
		all = append(all, c)
		for _, a := range index.of(p, &c) {
			if !removed[a] {
				all = append(all, proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &a})
			}
		}
	}
	return all
}

// RevokingGrants adds the revocation of each grant that duplicates a removed ACL. A grant that allows more
// than the ACL stays, such as manage when a Create ACL is removed.
func (p *Policy) RevokingGrants(changes []proto.AccessChange) []proto.AccessChange {
	all, added := slices.Clone(changes), aclsIn(changes, proto.AccessOpAddACL)
	revoked := make(map[*Entry][]Grant)
	for _, c := range changes {
		if c.Op != proto.AccessOpRemoveACL || added[*c.ACL] {
			continue
		}
		e, grants := p.Entry(PrincipalOf(c.ACL.Principal)), equivalentGrants(c.ACL)
		partial := c.ACL.Operation == proto.ACLOperationDescribeConfigs ||
			c.ACL.Resource == proto.ACLResourceTopic && opsManage&(1<<c.ACL.Operation) != 0
		if e == nil || BuiltIn(e.Name) || partial ||
			slices.ContainsFunc(grants, func(g Grant) bool { return IndexOfGrant(e.Grants, &g) < 0 }) {
			continue
		}
		for _, g := range grants {
			if !slices.Contains(revoked[e], g) {
				revoked[e] = append(revoked[e], g)
				all = append(all, proto.AccessChange{Op: proto.AccessOpRevoke, Principal: e.Name, Grant: &g})
			}
		}
	}
	return p.KeepingACLs(all)
}
