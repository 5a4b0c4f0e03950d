package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// A request can fail halfway. Denies are therefore created first and deleted last, so that no step
// opens a resource that the whole request would leave closed.

var errDenyRejected = invalidACL("this ACL was not created, because a DENY ACL in the same request was rejected")

func (s *session) createACLs(m *kmsg.CreateACLsRequest) {
	denied, rejected := s.allowAccess(proto.RightSecure), make([]*proto.Error, len(m.Creations))
	respond := func() {
		results := make([]kmsg.CreateACLsResponseResult, len(rejected))
		for i, e := range rejected {
			results[i].ErrorCode, results[i].ErrorMessage = errorOf(cmp.Or(denied, e))
		}
		s.respond(&kmsg.CreateACLsResponse{Results: results})
	}
	if denied != nil {
		respond()
		return
	}
	acls, denyRejected := make([]access.ACL, len(m.Creations)), false
	for i := range acls {
		acls[i], rejected[i] = storedACL(&m.Creations[i])
		denyRejected = denyRejected || acls[i].Deny && rejected[i] != nil
	}
	var edit aclEdit
	for i := range acls {
		if denyRejected && !acls[i].Deny {
			rejected[i] = cmp.Or(rejected[i], errDenyRejected)
		}
		if rejected[i] == nil {
			edit.add(&acls[i])
		}
	}
	s.changeACLs(proto.AccessOpAddACL, append(edit.denies, edit.allows...), func(failed []*access.ACL, e *proto.Error) {
		errs := errorsByACL(failed, e)
		for i := range acls {
			rejected[i] = cmp.Or(rejected[i], errs[&acls[i]])
		}
		respond()
	})
}

func (s *session) deleteACLs(m *kmsg.DeleteACLsRequest) {
	denied, remaining, tooMany := s.allowAccess(proto.RightSecure), s.aclsMax(), s.tooManyACLs()
	results := make([]kmsg.DeleteACLsResponseResult, len(m.Filters))
	var edit aclEdit
	var stored []*access.ACL // for each match; nil for a grant
	revocations := newGrantEdit()
	for i := range m.Filters {
		f, result := (*aclFilter)(&m.Filters[i]), &results[i]
		e, count := cmp.Or(denied, f.check()), 0
		if e == nil {
			s.matchingACLs(f, func(aclMatch) { count++ })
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
		s.matchingACLs(f, func(a aclMatch) {
			revocations.add(a.target, a.Operation, a.granted)
			if stored = append(stored, a.stored); a.stored != nil {
				edit.add(a.stored)
			}
			result.MatchingACLs = append(result.MatchingACLs,
				kmsg.DeleteACLsResponseResultMatchingACL{ResourceType: a.ResourceType,
					ResourceName: a.ResourceName, ResourcePatternType: a.ResourcePatternType,
					Principal: a.Principal, Host: a.Host, Operation: a.Operation,
					PermissionType: a.PermissionType})
		})
	}
	revocations.keepRestOfManage()
	s.applyEdit(&revocations.edit, func(notRevoked map[string]*proto.Error) {
		respond := func(failed []*access.ACL, e *proto.Error) {
			errs := errorsByACL(failed, e)
			for _, result := range results {
				for i := range result.MatchingACLs {
					a := &result.MatchingACLs[i]
					a.ErrorCode, a.ErrorMessage = errorOf(cmp.Or(notRevoked[access.PrincipalOf(a.Principal)], errs[stored[0]]))
					stored = stored[1:]
				}
			}
			s.respond(&kmsg.DeleteACLsResponse{Results: results})
		}
		acls := slices.Concat(edit.allows, edit.denies)
		for _, name := range revocations.edit.principals {
			if e := notRevoked[name]; e != nil {
				respond(acls, e)
				return
			}
		}
		s.changeACLs(proto.AccessOpRemoveACL, acls, respond)
	})
}

// aclEdit holds the ACLs that one request creates or deletes.
type aclEdit struct{ allows, denies []*access.ACL }

func (e *aclEdit) add(a *access.ACL) {
	if a.Deny {
		e.denies = append(e.denies, a)
	} else {
		e.allows = append(e.allows, a)
	}
}

// aclStepBytes keeps one step well below the size limit of a metadata command.
const aclStepBytes = 256 << 10

// changeACLs adds or removes ACLs in order, in as few steps as possible. It stops at the first error,
// and calls done with the ACLs that remain.
func (s *session) changeACLs(op proto.AccessOp, acls []*access.ACL, done func([]*access.ACL, *proto.Error)) {
	if len(acls) == 0 {
		done(nil, nil)
		return
	}
	changes := make([]proto.AccessChange, 0, min(len(acls), access.ChangesMax))
	for bytes := 0; len(changes) < cap(changes) && bytes < aclStepBytes; {
		a := acls[len(changes)]
		changes, bytes = append(changes, proto.AccessChange{Op: op, ACL: a}), bytes+access.ACLBytes(a)
	}
	s.alterAccess(changes, func(e *proto.Error) {
		if e != nil {
			done(acls, e)
		} else {
			s.changeACLs(op, acls[len(changes):], done)
		}
	})
}

func errorsByACL(failed []*access.ACL, e *proto.Error) map[*access.ACL]*proto.Error {
	errs := make(map[*access.ACL]*proto.Error, len(failed))
	for _, a := range failed {
		errs[a] = e
	}
	return errs
}
