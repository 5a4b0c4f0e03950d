package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ACLs are a view of grants, and nothing is stored for them. ADR 58 has the reasons.

// acl is one of Kafka's access control entries.
type acl = kmsg.CreateACLsRequestCreation

// operationSet has one bit for each of Kafka's ACL operations.
type operationSet int32

func (s operationSet) has(o kmsg.ACLOperation) bool { return o >= 0 && o < 31 && s&(1<<o) != 0 }

// aclMapping maps a permission to its Kafka operations.
type aclMapping struct {
	permission proto.Right
	operations operationSet
}

// operationsManage are the operations of the manage permission on a topic.
const operationsManage operationSet = operationsAlter | 1<<kmsg.ACLOperationDelete

var aclPermissions = map[proto.Resource][]aclMapping{
	proto.ResourceTopic: {
		{proto.RightSee, operationsDescribe},
		{proto.RightConsume, 1 << kmsg.ACLOperationRead},
		{proto.RightProduce, 1 << kmsg.ACLOperationWrite},
		{proto.RightManage, operationsManage},
	},
	proto.ResourceGroup: {
		{proto.RightSee, operationsDescribe},
		{proto.RightJoin, 1 << kmsg.ACLOperationRead},
		{proto.RightManage, 1 << kmsg.ACLOperationDelete},
	},
	// Kafka has no operation for aborting another client's transaction. ALTER stands for it.
	proto.ResourceTransaction: {
		{proto.RightSee, 1 << kmsg.ACLOperationDescribe},
		{proto.RightProduce, 1 << kmsg.ACLOperationWrite},
		{proto.RightManage, 1 << kmsg.ACLOperationAlter},
	},
	proto.ResourceCluster: {
		{proto.RightOperate, operationsDescribe},
		{proto.RightManage, 1 << kmsg.ACLOperationAlter},
		{proto.RightSecure, 1 << kmsg.ACLOperationAlter},
	},
}

var aclResources = [...]kmsg.ACLResourceType{
	proto.ResourceTopic:   kmsg.ACLResourceTypeTopic,
	proto.ResourceGroup:   kmsg.ACLResourceTypeGroup,
	proto.ResourceCluster: kmsg.ACLResourceTypeCluster,

	proto.ResourceTransaction: kmsg.ACLResourceTypeTransactionalId,
}

const (
	aclWildcard    = "*"
	aclClusterName = "kafka-cluster"
)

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

func (t aclTarget) acl(operation kmsg.ACLOperation) acl {
	a := acl{ResourceType: aclResources[t.resource], ResourceName: t.name,
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal:           aclPrincipal(t.principal), Host: aclWildcard,
		Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow}
	switch {
	case t.resource == proto.ResourceCluster:
		a.ResourceName = aclClusterName
	case t.prefix && t.name == "":
		a.ResourceName = aclWildcard
	case t.prefix:
		a.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	return a
}

// aclPrincipal spells a principal as Kafka does: user:alice is User:alice.
func aclPrincipal(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

// principalOf is the inverse of aclPrincipal.
func principalOf(name string) string {
	kind := access.Kind(name)
	return strings.ToLower(kind) + name[len(kind):]
}

var invalidACL = proto.CodeInvalidRequest.Errorf

// targetOf translates everything in an ACL but its operation.
func targetOf(a *acl) (t aclTarget, e *proto.Error) {
	t = aclTarget{principal: principalOf(a.Principal), name: a.ResourceName,
		prefix: a.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed}
	for t.resource.Valid() && aclResources[t.resource] != a.ResourceType {
		t.resource++
	}
	switch problem := access.NameProblem(t.principal); {
	case a.PermissionType != kmsg.ACLPermissionTypeAllow:
		return t, invalidACL("%v ACLs are not supported: everything is denied by default, so use narrower ALLOW ACLs",
			a.PermissionType)
	case a.Host != aclWildcard:
		return t, invalidACL("ACLs for the host %s are not supported: the host must be *", core.Quote(a.Host))
	case !t.resource.Valid():
		return t, invalidACL("ACLs on %v are not supported: the resource type must be TOPIC, GROUP, TRANSACTIONAL_ID or CLUSTER",
			a.ResourceType)
	case !t.prefix && a.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral:
		return t, invalidACL("invalid pattern type %v: must be LITERAL or PREFIXED", a.ResourcePatternType)
	case t.principal == access.Kind(t.principal)+aclWildcard:
		return t, invalidACL("the principal * is not supported: name each user, or grant to Role:NAME and assign that role")
	case problem != "":
		return t, invalidACL("invalid principal: %s; for a client certificate, use Cert:NAME", problem)
	case t.name == "":
		return t, invalidACL("the resource name must not be empty")
	case t.resource == proto.ResourceCluster && (t.name != aclClusterName || t.prefix):
		return t, invalidACL("the cluster resource must have the literal name %s", aclClusterName)
	case t.resource == proto.ResourceCluster:
		t.name = ""
	case t.name == aclWildcard && !t.prefix:
		t.name, t.prefix = "", true
	}
	if problem := access.GrantProblem(t.change(proto.AccessOpGrant,
		aclPermissions[t.resource][0].permission).Grant); problem != "" {
		return t, invalidACL("%s", problem)
	}
	return t, nil
}

// permissionsOf returns the permissions that a Kafka operation stands for. The result for ALL omits
// the
// "see" permission, because the other permissions imply it.
func permissionsOf(resource proto.Resource, operation kmsg.ACLOperation) (permissions []proto.Right) {
	for _, r := range aclPermissions[resource] {
		if r.operations.has(operation) || operation == kmsg.ACLOperationAll && r.permission != proto.RightSee {
			permissions = append(permissions, r.permission)
		}
	}
	return permissions
}

// permissionsFor returns the permissions to grant for an operation. The requested argument holds
// every operation that the same request asks for on the same target.
func permissionsFor(resource proto.Resource, operation kmsg.ACLOperation,
	requested operationSet) ([]proto.Right, *proto.Error) {
	permissions := permissionsOf(resource, operation)
	switch {
	case resource == proto.ResourceTopic && operationsManage.has(operation) &&
		requested&operationsManage != operationsManage && !requested.has(kmsg.ACLOperationAll):
		return nil, invalidACL("%v on a topic cannot be granted alone, because PulseMQ combines CREATE, ALTER, ALTER_CONFIGS and DELETE in one permission (manage): request all four together, or ALL",
			operation)
	case len(permissions) > 0:
		return permissions, nil
	case resource == proto.ResourceCluster && operation == kmsg.ACLOperationIdempotentWrite:
		return nil, nil // as in Kafka, Write on any topic is enough
	}
	return nil, invalidACL("%v on a %v has no equivalent permission; see the table of ACLs in docs/kafka.md",
		operation, resource)
}

// eachACL translates a principal's grants to ACLs and visits each ACL. The visitor also gets the
// permissions that would be revoked if that ACL were deleted.
func eachACL(e *access.Entry, visit func(t aclTarget, a acl, permissions []proto.Right)) {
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
		for o := kmsg.ACLOperationAll; o <= kmsg.ACLOperationAlterConfigs; o++ {
			needed := permissionsOf(t.resource, o)
			var permissions []proto.Right
			for _, permission := range needed {
				if held[t].Has(permission) {
					permissions = append(permissions, permission)
				}
			}
			if len(permissions) > 0 && (o != kmsg.ACLOperationAll || len(permissions) == len(needed)) {
				visit(t, t.acl(o), permissions)
			}
		}
	}
}

// aclFilter selects ACLs to list or to delete.
type aclFilter kmsg.DeleteACLsRequestFilter

func (f *aclFilter) check() *proto.Error {
	if f.ResourceType == kmsg.ACLResourceTypeUnknown || f.Operation == kmsg.ACLOperationUnknown ||
		f.ResourcePatternType == kmsg.ACLResourcePatternTypeUnknown ||
		f.PermissionType == kmsg.ACLPermissionTypeUnknown {
		return invalidACL("the filter contains an UNKNOWN value: use ANY to match everything")
	}
	return nil
}

func (f *aclFilter) matches(a *acl) bool {
	matches := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	named := matches(f.ResourceName, a.ResourceName)
	switch f.ResourcePatternType {
	case kmsg.ACLResourcePatternTypeAny:
	case kmsg.ACLResourcePatternTypeMatch: // every ACL that applies to the named resource
		if a.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			named = named || strings.HasPrefix(*f.ResourceName, a.ResourceName)
		} else {
			named = named || a.ResourceName == aclWildcard
		}
	default:
		named = named && f.ResourcePatternType == a.ResourcePatternType
	}
	return named && matches(f.Principal, a.Principal) && matches(f.Host, a.Host) &&
		(f.ResourceType == kmsg.ACLResourceTypeAny || f.ResourceType == a.ResourceType) &&
		(f.Operation == kmsg.ACLOperationAny || f.Operation == a.Operation) &&
		(f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == a.PermissionType)
}
