package access

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// ACL allows or denies one of Kafka's operations. It is stored as given.
type ACL = proto.AccessACL

const (
	// Wildcard is the host, or the literal resource name, that matches all others.
	Wildcard = "*"
	// ClusterName is the name of the cluster in an ACL.
	ClusterName = "kafka-cluster"

	everyone         = User + Wildcard
	aclFieldBytesMax = 1024
)

// ACLResources has the ACL resource type for each resource type of grants.
var ACLResources = [...]proto.ACLResource{
	proto.ResourceTopic:       proto.ACLResourceTopic,
	proto.ResourceGroup:       proto.ACLResourceGroup,
	proto.ResourceCluster:     proto.ACLResourceCluster,
	proto.ResourceTransaction: proto.ACLResourceTransactionalID,
}

// PrincipalOf converts an ACL's principal to a principal's name: User:alice is user:alice.
func PrincipalOf(name string) string {
	kind := Kind(name)
	return strings.ToLower(kind) + name[len(kind):]
}

// ACLProblem returns the reason why an ACL is invalid, or "". Like Kafka, it accepts an ACL that can
// never match.
func ACLProblem(a *ACL) string {
	for _, text := range []string{a.Principal, a.Host, a.Name} {
		if text == "" || len(text) > aclFieldBytesMax || !utf8.ValidString(text) ||
			strings.ContainsFunc(text, unicode.IsControl) {
			return fmt.Sprintf("an ACL's principal, host and resource name must each be 1 to %d bytes of UTF-8 without control characters",
				aclFieldBytesMax)
		}
	}
	switch kind := Kind(a.Principal); {
	case kind == "":
		return "an ACL's principal must have a type, as in User:alice, User:* or User:CN=shop,O=Example"
	case strings.HasPrefix(a.Principal[len(kind):], proto.SecretPrefix):
		return NameProblem(a.Principal)
	case strings.Contains(a.Host, "/") && !NetworkOf(a.Host).IsValid():
		return "an ACL's host range must look like 10.0.0.0/8"
	case a.Resource == proto.ACLResourceUnknown || !a.Resource.Valid():
		return "an ACL's resource type must be topic, group, cluster, transactional_id, delegation_token or user"
	case a.Operation == proto.ACLOperationUnknown || !a.Operation.Valid():
		return "an ACL must name one operation, such as read, write or all"
	case a.Resource == proto.ACLResourceCluster && a.Name != ClusterName:
		return "the cluster's name in an ACL must be " + ClusterName
	}
	return ""
}

// ACLText formats an ACL for people, as in "deny User:alice read on topic:orders.* from 10.0.0.1".
func ACLText(a *ACL) string {
	text := "allow"
	if a.Deny {
		text = "deny"
	}
	text += fmt.Sprintf(" %s %v on %v", a.Principal, a.Operation, a.Resource)
	switch {
	case a.Resource == proto.ACLResourceCluster:
	case a.Prefix:
		text += ":" + a.Name + "*"
	case a.Name != Wildcard && strings.HasSuffix(a.Name, "*"):
		text += ":" + a.Name + " (exact)"
	default:
		text += ":" + a.Name
	}
	if a.Host != Wildcard {
		text += " from " + a.Host
	}
	return text
}

// CompareACLs orders ACLs by principal, and then by resource.
func CompareACLs(a, b ACL) int {
	return cmp.Or(strings.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource),
		strings.Compare(a.Name, b.Name), core.CompareBools(a.Prefix, b.Prefix), cmp.Compare(a.Operation, b.Operation),
		strings.Compare(a.Host, b.Host), core.CompareBools(a.Deny, b.Deny))
}

// ACLAffects reports whether an ACL allows or denies a permission, or a part of it. It ignores the
// ACL's principal and host.
func ACLAffects(a *ACL, resource proto.Resource, name string, permission proto.Right) bool {
	var r rules
	r.addACL(a)
	p, wanted := Permissions{layers: []*rules{&r}}, PermissionSet(1)<<permission
	if c := composites[resource]; c.whole == wanted {
		wanted |= c.parts
	}
	return p.On(resource, name)&wanted != 0 || p.Denies(resource, name, permission)
}

// ACLBytes returns an upper estimate of an ACL's encoded size.
func ACLBytes(a *ACL) int { return len(a.Principal) + len(a.Host) + len(a.Name) + 32 }
