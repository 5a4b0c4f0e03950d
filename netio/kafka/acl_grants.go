package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// This file translates between ACLs and grants. Release 0.4 stored ACLs as grants, so Kafka's tools can
// list and delete grants. New ACLs become grants only below core.LevelOperations. See ADR 27.

// operationSet has one bit for each of Kafka's ACL operations.
type operationSet int32

func (s operationSet) has(o kmsg.ACLOperation) bool { return o >= 0 && o < 31 && s&(1<<o) != 0 }

// operationsManage are the operations of the manage permission on a topic.
const operationsManage operationSet = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationDelete |
	1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationAlterConfigs

// aclTarget is a principal and the resources that its ACLs or grants apply to.
type aclTarget struct {
	principal string // such as user:alice
	resource  proto.Resource
	name      string
	prefix    bool
}

func (t aclTarget) change(op proto.AccessOp, permission proto.Right) proto.AccessChange {
	return proto.AccessChange{Op: op, Principal: t.principal,
		Grant: &access.Grant{Right: permission, Resource: t.resource, Name: t.name, Prefix: t.prefix}}
}

func (t aclTarget) acl(operation kmsg.ACLOperation) access.ACL {
	a := access.ACL{Principal: strings.ToUpper(t.principal[:1]) + t.principal[1:], Host: access.Wildcard,
		Resource: access.ACLResources[t.resource], Name: t.name, Prefix: t.prefix,
		Operation: proto.ACLOperation(operation)}
	switch {
	case t.resource == proto.ResourceCluster:
		a.Name = access.ClusterName
	case t.prefix && t.name == "":
		a.Name, a.Prefix = access.Wildcard, false
	}
	return a
}

func needsUpgrade(format string, args ...any) *proto.Error {
	return invalidACL("%s needs feature level %d: run pulsectl upgrade finalize", fmt.Sprintf(format, args...),
		core.LevelOperations)
}

// targetOf translates everything in a valid ACL but its operation.
func targetOf(a *access.ACL) (aclTarget, *proto.Error) {
	resource := slices.Index(access.ACLResources[:], a.Resource)
	t := aclTarget{access.PrincipalOf(a.Principal), proto.Resource(resource), a.Name, a.Prefix}
	switch {
	case a.Deny:
		return t, needsUpgrade("a DENY ACL")
	case a.Host != access.Wildcard:
		return t, needsUpgrade("an ACL for the host %s", core.Quote(a.Host))
	case resource < 0:
		return t, needsUpgrade("an ACL on a %v", a.Resource)
	case t.principal == access.Kind(t.principal)+access.Wildcard || access.NameProblem(t.principal) != "":
		return t, needsUpgrade("an ACL for a wildcard, a distinguished name or another principal that can't have grants")
	case t.resource == proto.ResourceCluster:
		t.name = ""
	case t.name == access.Wildcard && !t.prefix:
		t.name, t.prefix = "", true
	}
	if problem := access.GrantProblem(t.change(proto.AccessOpGrant,
		permissionsOf(t.resource, kmsg.ACLOperationDescribe)[0]).Grant); problem != "" {
		return t, invalidACL("%s", problem)
	}
	return t, nil
}

// permissionsOf returns the permissions that a Kafka operation stands for.
func permissionsOf(resource proto.Resource, operation kmsg.ACLOperation) []proto.Right {
	return access.EquivalentPermissions(resource, proto.ACLOperation(operation))
}

// permissionsFor returns the permissions to grant for an operation. The requested argument holds
// every operation that the same request asks for on the same target.
func permissionsFor(resource proto.Resource, operation kmsg.ACLOperation,
	requested operationSet) ([]proto.Right, *proto.Error) {
	permissions := permissionsOf(resource, operation)
	switch {
	case resource == proto.ResourceTopic && operationsManage.has(operation) &&
		requested&operationsManage != operationsManage && !requested.has(kmsg.ACLOperationAll):
		return nil, needsUpgrade("%v on a topic, without the rest of CREATE, ALTER, ALTER_CONFIGS and DELETE,", operation)
	case len(permissions) > 0:
		return permissions, nil
	case resource == proto.ResourceCluster && operation == kmsg.ACLOperationIdempotentWrite:
		return nil, nil // as in Kafka, Write on any topic is enough
	}
	return nil, needsUpgrade("%v on a %v", operation, resource)
}

// eachACL translates a principal's grants to ACLs and visits each ACL. The visitor also gets the
// permissions that would be revoked if that ACL were deleted. An ACL is implied if another one, ALL or
// DESCRIBE, already stands for those permissions.
func eachACL(e *access.Entry, visit func(t aclTarget, o kmsg.ACLOperation, permissions []proto.Right, implied bool)) {
	var targets []aclTarget
	held := make(map[aclTarget]access.PermissionSet)
	for _, g := range e.Grants {
		t := aclTarget{e.Name, g.Resource, g.Name, g.Prefix}
		if held[t] == 0 {
			targets = append(targets, t)
		}
		held[t] |= 1 << g.Right
	}
	for _, t := range targets {
		var listed []proto.Right
		for o := kmsg.ACLOperationAll; o <= kmsg.ACLOperationAlterConfigs; o++ {
			needed := permissionsOf(t.resource, o)
			permissions := slices.DeleteFunc(slices.Clone(needed), func(p proto.Right) bool { return !held[t].Has(p) })
			if len(permissions) > 0 && (o != kmsg.ACLOperationAll || len(permissions) == len(needed)) {
				visit(t, o, permissions, slices.Contains(listed, permissions[0]))
				if o == kmsg.ACLOperationAll || o == kmsg.ACLOperationDescribe {
					listed = append(listed, permissions...)
				}
			}
		}
	}
}

// createGrants stores the ACLs that have not been rejected as grants. It adds its errors to rejected.
func (s *session) createGrants(acls []access.ACL, rejected []*proto.Error, done func()) {
	targets, requested := make([]aclTarget, len(acls)), make(map[aclTarget]operationSet)
	for i := range acls {
		if rejected[i] == nil {
			targets[i], _ = targetOf(&acls[i])
			requested[targets[i]] |= 1 << acls[i].Operation
		}
	}
	grants := newGrantEdit(proto.AccessOpGrant)
	for i, t := range targets {
		if rejected[i] != nil {
			continue
		}
		operation := kmsg.ACLOperation(acls[i].Operation)
		permissions, e := permissionsFor(t.resource, operation, requested[t])
		if e != nil && operation == kmsg.ACLOperationCreate && s.isProducer(t, requested[t]) {
			s.reactor.log.Warn("ignored a Create ACL for a producer: creating topics requires the manage permission",
				"principal", t.principal, "topic", acls[i].Name)
			continue
		}
		rejected[i] = e
		grants.add(t, operation, permissions)
	}
	s.applyEdit(&grants.edit, func(failed map[string]*proto.Error) {
		for i, t := range targets {
			rejected[i] = cmp.Or(rejected[i], failed[t.principal])
		}
		done()
	})
}

// isProducer reports whether a principal already has the Write ACL on a topic, or gets it in this
// request. Both count, because kafka-acls.sh --producer normally asks for Create and Write
// together, but asks only for Create if the Write ACL already exists.
func (s *session) isProducer(t aclTarget, requested operationSet) bool {
	e, write := s.policy().Entry(t.principal), t.change(proto.AccessOpGrant, proto.RightProduce).Grant
	return t.resource == proto.ResourceTopic &&
		(requested.has(kmsg.ACLOperationWrite) || e != nil && access.IndexOfGrant(e.Grants, write) >= 0)
}

// grantEdit collects grants or revocations, each once: several ACLs can stand for one grant.
type grantEdit struct {
	op    proto.AccessOp
	added map[aclTarget]access.PermissionSet
	// manage has the operations that selected each manage permission on a topic.
	manage map[aclTarget]operationSet
	edit   accessEdit
}

func newGrantEdit(op proto.AccessOp) *grantEdit {
	return &grantEdit{op: op, added: make(map[aclTarget]access.PermissionSet), manage: make(map[aclTarget]operationSet)}
}

func (g *grantEdit) add(t aclTarget, operation kmsg.ACLOperation, permissions []proto.Right) {
	for _, permission := range permissions {
		if permission == proto.RightManage && t.resource == proto.ResourceTopic {
			g.manage[t] |= 1 << operation
		}
		if !g.added[t].Has(permission) {
			g.added[t] |= 1 << permission
			g.edit.add(t.change(g.op, permission))
		}
	}
}

// keepRestOfManage stores the ACLs that a revoked manage permission stood for, except the deleted ones.
func (g *grantEdit) keepRestOfManage() {
	for t, deleted := range g.manage {
		for o := kmsg.ACLOperationCreate; o <= kmsg.ACLOperationAlterConfigs; o++ {
			if (operationsManage &^ deleted).has(o) && !deleted.has(kmsg.ACLOperationAll) {
				g.edit.add(proto.AccessChange{Op: proto.AccessOpAddACL, ACL: new(t.acl(o))})
			}
		}
	}
}
