package kafka

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// aclBytes is the estimated memory for one ACL in a response, plus the change that deletes it.
const aclBytes = 512

// aclsMax bounds the ACLs in one response.
func (s *session) aclsMax() int { return min(100_000, s.reactor.ReservationMax()/aclBytes) }

func (s *session) tooManyACLs() *proto.Error {
	return invalidACL("more than %d ACLs match: filter by principal or resource", s.aclsMax())
}

// errACLsHidden is the error for a client that may not list ACLs. Its code is SECURITY_DISABLED,
// which release 0.2 returned to every caller. Kafka consoles take that code to mean that there are
// no ACLs to show, whereas an authorization error can make them fail.
var errACLsHidden = invalidACL("permission denied: listing ACLs needs the secure permission or a Describe ACL on the cluster")

// allowListing is like allowAccess, for DescribeAcls. It does not write denials to the audit log,
// because admin UIs send this request over and over.
func (s *session) allowListing() *proto.Error {
	if s.conn.Principal != netio.Anonymous && !s.conn.May(proto.ResourceCluster, "", access.ListACLs) {
		return errACLsHidden
	}
	return s.allowAccess(access.ListACLs)
}

// aclMatch is an ACL that is stored, or stands for grants, or both.
type aclMatch struct {
	acl
	stored  *access.ACL
	target  aclTarget
	granted []proto.Right
}

// matchingACLs visits each ACL that a filter selects once. It leaves out the built-in roles, as Kafka
// leaves out its super users.
func (s *session) matchingACLs(f *aclFilter, visit func(aclMatch)) {
	policy := s.policy()
	entries := policy.Entries()
	if f.Principal != nil {
		entries = []*access.Entry{policy.Entry(access.PrincipalOf(*f.Principal))}
	}
	alsoGranted := make(map[access.ACL]aclMatch)
	for _, e := range entries {
		if e == nil || access.BuiltIn(e.Name) {
			continue
		}
		eachACL(e, func(t aclTarget, operation kmsg.ACLOperation, granted []proto.Right, implied bool) {
			a := t.acl(operation)
			switch m := (aclMatch{acl: kafkaACL(&a), target: t, granted: granted}); {
			case !f.matches(&m.acl):
			case policy.HasACL(a):
				if !implied {
					alsoGranted[a] = m
				}
			case !implied || f.Operation == operation: // a tool may have created it, and must be able to revoke it
				visit(m)
			}
		})
	}
	stored := f.candidates(policy.ACLs())
	for i := range stored {
		if a := kafkaACL(&stored[i]); f.matches(&a) {
			m := alsoGranted[stored[i]]
			m.acl, m.stored = a, &stored[i]
			visit(m)
		}
	}
}

// candidates narrows sorted ACLs to those that can match, because tools send one filter for each ACL.
func (f *aclFilter) candidates(acls []access.ACL) []access.ACL {
	if f.Principal == nil {
		return acls
	}
	named := f.ResourceName != nil && f.ResourceType != kmsg.ACLResourceTypeAny &&
		f.ResourcePatternType != kmsg.ACLResourcePatternTypeMatch
	compare := func(a access.ACL, f *aclFilter) int {
		if order := strings.Compare(a.Principal, *f.Principal); order != 0 || !named {
			return order
		}
		return cmp.Or(cmp.Compare(a.Resource, proto.ACLResource(f.ResourceType)), strings.Compare(a.Name, *f.ResourceName))
	}
	first, _ := slices.BinarySearchFunc(acls, f, compare)
	end := first
	for end < len(acls) && compare(acls[end], f) == 0 {
		end++
	}
	return acls[first:end]
}

func (s *session) describeACLs(m *kmsg.DescribeACLsRequest) {
	f := &aclFilter{ResourceType: m.ResourceType, ResourceName: m.ResourceName,
		ResourcePatternType: m.ResourcePatternType, Principal: m.Principal, Host: m.Host,
		Operation: m.Operation, PermissionType: m.PermissionType}
	response := &kmsg.DescribeACLsResponse{}
	e := cmp.Or(s.allowListing(), f.check())
	if e == nil {
		type resource struct {
			kind    kmsg.ACLResourceType
			name    string
			pattern kmsg.ACLResourcePatternType
		}
		indexes, count := make(map[resource]int), 0
		s.matchingACLs(f, func(a aclMatch) {
			if count++; count > s.aclsMax() {
				return
			}
			t := resource{a.ResourceType, a.ResourceName, a.ResourcePatternType}
			if _, listed := indexes[t]; !listed {
				indexes[t] = len(response.Resources)
				response.Resources = append(response.Resources, kmsg.DescribeACLsResponseResource{
					ResourceType: a.ResourceType, ResourceName: a.ResourceName,
					ResourcePatternType: a.ResourcePatternType})
			}
			r := &response.Resources[indexes[t]]
			r.ACLs = append(r.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: a.Principal,
				Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType})
		})
		if count > s.aclsMax() {
			e, response.Resources = s.tooManyACLs(), nil
		}
	}
	response.ErrorCode, response.ErrorMessage = errorOf(e)
	s.respond(response)
}
