package kafka

import (
	"cmp"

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
var errACLsHidden = invalidACL("permission denied: listing ACLs needs the secure permission on the cluster")

// allowListing is like allowSecurity, for DescribeAcls. It does not write denials to the audit log,
// because admin UIs send this request over and over.
func (s *session) allowListing() *proto.Error {
	if s.conn.Principal != netio.Anonymous && !s.conn.Permissions().IsAdmin() {
		return errACLsHidden
	}
	return s.allowSecurity()
}

// matchingACLs visits the ACLs that a filter selects. It leaves out the built-in roles, as Kafka
// leaves out its super users.
func (s *session) matchingACLs(f *aclFilter, visit func(aclTarget, acl, []proto.Right)) {
	policy := s.policy()
	entries := policy.Entries()
	if f.Principal != nil {
		entries = []*access.Entry{policy.Entry(principalOf(*f.Principal))}
	}
	for _, e := range entries {
		if e == nil || access.BuiltIn(e.Name) {
			continue
		}
		eachACL(e, func(t aclTarget, a acl, permissions []proto.Right) {
			if f.matches(&a) {
				visit(t, a, permissions)
			}
		})
	}
}

func (s *session) describeACLs(m *kmsg.DescribeACLsRequest) {
	f := &aclFilter{ResourceType: m.ResourceType, ResourceName: m.ResourceName,
		ResourcePatternType: m.ResourcePatternType, Principal: m.Principal, Host: m.Host,
		Operation: m.Operation, PermissionType: m.PermissionType}
	response := &kmsg.DescribeACLsResponse{}
	e := cmp.Or(s.allowListing(), f.check())
	if e == nil {
		indexes, count := make(map[aclTarget]int), 0
		s.matchingACLs(f, func(t aclTarget, a acl, _ []proto.Right) {
			if count++; count > s.aclsMax() {
				return
			}
			t.principal = ""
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

func (s *session) createACLs(m *kmsg.CreateACLsRequest) {
	denied := s.allowSecurity()
	targets, rejected := make([]aclTarget, len(m.Creations)), make([]*proto.Error, len(m.Creations))
	requested := make(map[aclTarget]operationSet)
	for i := range m.Creations {
		a := &m.Creations[i]
		if rejected[i] = denied; denied == nil {
			targets[i], rejected[i] = targetOf(a)
		}
		if rejected[i] == nil && operationSet(-1).has(a.Operation) {
			requested[targets[i]] |= 1 << a.Operation
		}
	}
	grants := newGrantEdit(proto.AccessOpGrant)
	for i, t := range targets {
		if rejected[i] != nil {
			continue
		}
		operation := m.Creations[i].Operation
		permissions, e := permissionsFor(t.resource, operation, requested[t])
		if e != nil && operation == kmsg.ACLOperationCreate && s.isProducer(t, requested[t]) {
			s.reactor.log.Warn("ignored a Create ACL for a producer: creating topics requires the manage permission",
				"principal", t.principal, "topic", t.acl(operation).ResourceName)
			continue
		}
		rejected[i] = e
		grants.add(t, permissions)
	}
	s.applyEdit(&grants.edit, func(failed map[string]*proto.Error) {
		results := make([]kmsg.CreateACLsResponseResult, len(targets))
		for i, t := range targets {
			results[i].ErrorCode, results[i].ErrorMessage = errorOf(cmp.Or(rejected[i],
				failed[t.principal]))
		}
		s.respond(&kmsg.CreateACLsResponse{Results: results})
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

func (s *session) deleteACLs(m *kmsg.DeleteACLsRequest) {
	denied := s.allowSecurity()
	results := make([]kmsg.DeleteACLsResponseResult, len(m.Filters))
	revocations, remaining := newGrantEdit(proto.AccessOpRevoke), s.aclsMax()
	tooMany := s.tooManyACLs()
	for i := range m.Filters {
		f, result := (*aclFilter)(&m.Filters[i]), &results[i]
		e, count := cmp.Or(denied, f.check()), 0
		if e == nil {
			s.matchingACLs(f, func(aclTarget, acl, []proto.Right) { count++ })
		}
		if count > remaining {
			e = tooMany
		}
		if result.ErrorCode, result.ErrorMessage = errorOf(e); e != nil {
			continue
		}
		remaining -= count
		s.chargeResponse(count * aclBytes)
		result.MatchingACLs = make([]kmsg.DeleteACLsResponseResultMatchingACL, 0, count)
		s.matchingACLs(f, func(t aclTarget, a acl, permissions []proto.Right) {
			revocations.add(t, permissions)
			result.MatchingACLs = append(result.MatchingACLs,
				kmsg.DeleteACLsResponseResultMatchingACL{ResourceType: a.ResourceType,
					ResourceName: a.ResourceName, ResourcePatternType: a.ResourcePatternType,
					Principal: a.Principal, Host: a.Host, Operation: a.Operation,
					PermissionType: a.PermissionType})
		})
	}
	s.applyEdit(&revocations.edit, func(failed map[string]*proto.Error) {
		for _, result := range results {
			for i := range result.MatchingACLs {
				a := &result.MatchingACLs[i]
				a.ErrorCode, a.ErrorMessage = errorOf(failed[principalOf(a.Principal)])
			}
		}
		s.respond(&kmsg.DeleteACLsResponse{Results: results})
	})
}

// grantEdit collects grants or revocations, each once: several ACLs can stand for one grant.
type grantEdit struct {
	op    proto.AccessOp
	added map[aclTarget]access.PermissionSet
	edit  accessEdit
}

func newGrantEdit(op proto.AccessOp) *grantEdit {
	return &grantEdit{op: op, added: make(map[aclTarget]access.PermissionSet)}
}

func (g *grantEdit) add(t aclTarget, permissions []proto.Right) {
	for _, permission := range permissions {
		if !g.added[t].Has(permission) {
			g.added[t] |= 1 << permission
			g.edit.add(t.change(g.op, permission))
		}
	}
}
