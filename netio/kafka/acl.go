package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// acl is an access control entry in Kafka's encoding.
type acl = kmsg.CreateACLsRequestCreation

var invalidACL = proto.CodeInvalidRequest.Errorf

// storedACL converts and validates an ACL.
func storedACL(a *acl) (access.ACL, *proto.Error) {
	stored := access.ACL{Principal: a.Principal, Host: a.Host, Resource: proto.ACLResource(a.ResourceType),
		Name: a.ResourceName, Prefix: a.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed,
		Operation: proto.ACLOperation(a.Operation), Deny: a.PermissionType == kmsg.ACLPermissionTypeDeny}
	switch problem := access.ACLProblem(&stored); {
	case !stored.Prefix && a.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral:
		return stored, invalidACL("invalid pattern type %v: must be LITERAL or PREFIXED", a.ResourcePatternType)
	case !stored.Deny && a.PermissionType != kmsg.ACLPermissionTypeAllow:
		return stored, invalidACL("invalid permission type %v: must be ALLOW or DENY", a.PermissionType)
	case problem != "":
		return stored, invalidACL("%s", problem)
	}
	return stored, nil
}

// kafkaACL is the inverse of storedACL.
func kafkaACL(stored *access.ACL) acl {
	a := acl{Principal: stored.Principal, Host: stored.Host, ResourceType: kmsg.ACLResourceType(stored.Resource),
		ResourceName: stored.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperation(stored.Operation), PermissionType: kmsg.ACLPermissionTypeAllow}
	if stored.Prefix {
		a.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if stored.Deny {
		a.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	return a
}

// operationsNotRequested is returned when a request does not ask for authorized operations.
const operationsNotRequested = -1 << 31

// operations returns the operations that the client is authorized to perform. Admin UIs use them to
// decide which actions to offer.
func (s *session) operations(requested bool, resource proto.Resource, name string) int32 {
	if !requested {
		return operationsNotRequested
	}
	return int32(s.conn.Permissions().Operations(resource, name))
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
			named = named || a.ResourceName == access.Wildcard
		}
	default:
		named = named && f.ResourcePatternType == a.ResourcePatternType
	}
	return named && matches(f.Principal, a.Principal) && matches(f.Host, a.Host) &&
		(f.ResourceType == kmsg.ACLResourceTypeAny || f.ResourceType == a.ResourceType) &&
		(f.Operation == kmsg.ACLOperationAny || f.Operation == a.Operation) &&
		(f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == a.PermissionType)
}
