package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// aclsMax bounds the ACLs in one response.
const aclsMax = 100_000

var errTooManyACLs = invalidACL("more than %d ACLs match: filter by principal or resource", aclsMax)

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
		eachACL(e, func(t aclTarget, a acl, rights []proto.Right) {
			if f.matches(&a) {
				visit(t, a, rights)
			}
		})
	}
}

func (s *session) describeACLs(m *kmsg.DescribeACLsRequest) {
	f := &aclFilter{ResourceType: m.ResourceType, ResourceName: m.ResourceName,
		ResourcePatternType: m.ResourcePatternType, Principal: m.Principal, Host: m.Host,
		Operation: m.Operation, PermissionType: m.PermissionType}
	response := &kmsg.DescribeACLsResponse{}
	e := cmp.Or(s.allowSecurity(), f.check())
	if e == nil {
		places, count := make(map[aclTarget]int), 0
		s.matchingACLs(f, func(t aclTarget, a acl, _ []proto.Right) {
			if count++; count > aclsMax {
				e, response.Resources = errTooManyACLs, nil
				return
			}
			t.principal = ""
			if _, listed := places[t]; !listed {
				places[t] = len(response.Resources)
				response.Resources = append(response.Resources, kmsg.DescribeACLsResponseResource{
					ResourceType: a.ResourceType, ResourceName: a.ResourceName,
					ResourcePatternType: a.ResourcePatternType})
			}
			r := &response.Resources[places[t]]
			r.ACLs = append(r.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: a.Principal,
				Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType})
		})
	}
	response.ErrorCode, response.ErrorMessage = errorOf(e)
	s.answer(response)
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
		if rejected[i] == nil {
			var rights []proto.Right
			rights, rejected[i] = rightsFor(t.resource, m.Creations[i].Operation, requested[t])
			grants.add(t, rights)
		}
	}
	s.applyEdit(&grants.edit, func(failed map[string]*proto.Error) {
		results := make([]kmsg.CreateACLsResponseResult, len(targets))
		for i, t := range targets {
			results[i].ErrorCode, results[i].ErrorMessage = errorOf(cmp.Or(rejected[i],
				failed[t.principal]))
		}
		s.answer(&kmsg.CreateACLsResponse{Results: results})
	})
}

func (s *session) deleteACLs(m *kmsg.DeleteACLsRequest) {
	denied := s.allowSecurity()
	results := make([]kmsg.DeleteACLsResponseResult, len(m.Filters))
	revocations, room := newGrantEdit(proto.AccessOpRevoke), aclsMax
	for i := range m.Filters {
		f, result := (*aclFilter)(&m.Filters[i]), &results[i]
		e, count := cmp.Or(denied, f.check()), 0
		if e == nil {
			s.matchingACLs(f, func(aclTarget, acl, []proto.Right) { count++ })
		}
		if count > room {
			e = errTooManyACLs
		}
		if result.ErrorCode, result.ErrorMessage = errorOf(e); e != nil {
			continue
		}
		room -= count
		s.matchingACLs(f, func(t aclTarget, a acl, rights []proto.Right) {
			revocations.add(t, rights)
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
		s.answer(&kmsg.DeleteACLsResponse{Results: results})
	})
}

// grantEdit collects grants or revocations, each once: several ACLs can stand for one grant.
type grantEdit struct {
	op    proto.AccessOp
	added map[aclTarget]access.Rights
	edit  accessEdit
}

func newGrantEdit(op proto.AccessOp) *grantEdit {
	return &grantEdit{op: op, added: make(map[aclTarget]access.Rights)}
}

func (g *grantEdit) add(t aclTarget, rights []proto.Right) {
	for _, right := range rights {
		if !g.added[t].Has(right) {
			g.added[t] |= 1 << right
			g.edit.add(t.change(g.op, right))
		}
	}
}
