package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// This file translates grants to ACLs. Release 0.4 stored ACLs as grants, so Kafka's tools can
// list and delete grants. See ADR 27.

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

func (t aclTarget) revocation(permission proto.Right) proto.AccessChange {
	return proto.AccessChange{Op: proto.AccessOpRevoke, Principal: t.principal,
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

// permissionsOf returns the permissions that a Kafka operation stands for.
func permissionsOf(resource proto.Resource, operation kmsg.ACLOperation) []proto.Right {
	return access.EquivalentPermissions(resource, proto.ACLOperation(operation))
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

// grantEdit collects revocations, each once: several ACLs can stand for one grant.
type grantEdit struct {
	added map[aclTarget]access.PermissionSet
	// manage has the operations that selected each manage permission on a topic.
	manage map[aclTarget]operationSet
	edit   accessEdit
}

func newGrantEdit() *grantEdit {
	return &grantEdit{added: make(map[aclTarget]access.PermissionSet), manage: make(map[aclTarget]operationSet)}
}

func (g *grantEdit) add(t aclTarget, operation kmsg.ACLOperation, permissions []proto.Right) {
	for _, permission := range permissions {
		if permission == proto.RightManage && t.resource == proto.ResourceTopic {
			g.manage[t] |= 1 << operation
		}
		if !g.added[t].Has(permission) {
			g.added[t] |= 1 << permission
			g.edit.add(t.revocation(permission))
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
