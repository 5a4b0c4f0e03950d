package kafka

import (
	"cmp"
	"crypto/rand"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var errSecurityDisabled = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "authentication is not enabled: manage users and grants with pulsectl, through " +
		netio.SocketName + " in the data directory"}

// allowAccess checks that the client is authenticated and has a permission on the cluster.
func (s *session) allowAccess(permission proto.Right) *proto.Error {
	if s.conn.Principal == netio.Anonymous {
		return errSecurityDisabled
	}
	return s.allowCluster(permission)
}

// policy returns the users and grants in the reactor's current metadata, including changes that
// this session has made. For an anonymous client, it returns an empty policy.
func (s *session) policy() *access.Policy {
	if s.conn.Principal == netio.Anonymous {
		return access.Empty
	}
	return access.Of(s.reactor.View())
}

// accessEdit holds the changes to users and grants that one request makes, by principal.
type accessEdit struct {
	principals []string // in the order of the request
	changes    map[string][]proto.AccessChange
}

func (a *accessEdit) add(c proto.AccessChange) {
	if a.changes == nil {
		a.changes = make(map[string][]proto.AccessChange)
	}
	name, _ := access.ChangedPrincipal(&c)
	if a.changes[name] == nil {
		a.principals = append(a.principals, name)
	}
	a.changes[name] = append(a.changes[name], c)
}

// applyEdit changes one principal after the other, and then calls done with the errors by
// principal. Each change is checked against the result of the previous one.
//
// Kafka has no request that creates a user, so a missing user is created first. That is a separate
// step, because it fails if a concurrent request has created the same user.
func (s *session) applyEdit(edit *accessEdit, done func(failed map[string]*proto.Error)) {
	failed := make(map[string]*proto.Error)
	var proceed func(rest []string)
	proceed = func(rest []string) {
		if len(rest) == 0 {
			done(failed)
			return
		}
		name := rest[0]
		change := func(notCreated *proto.Error) {
			s.alterAccess(edit.changes[name], func(e *proto.Error) {
				if failed[name] = e; e != nil && s.policy().Entry(name) == nil {
					failed[name] = cmp.Or(notCreated, e)
				}
				proceed(rest[1:])
			})
		}
		if access.Kind(name) == access.User && s.policy().Entry(name) == nil {
			s.alterAccess([]proto.AccessChange{{Op: proto.AccessOpCreate, Principal: name}}, change)
		} else {
			change(nil)
		}
	}
	proceed(edit.principals)
}

// alterAccess applies changes atomically, and then calls next.
func (s *session) alterAccess(changes []proto.AccessChange, next func(*proto.Error)) {
	r := s.reactor
	a := &access.Alteration{By: s.conn.Principal.Name, AtMs: uint64(r.Wall().UnixMilli()),
		Changes: changes, SignIn: s.conn.SignIn(), Exact: true} // a filter has already selected both grants and ACLs
	rand.Read(a.Key[:])
	if !s.mayApply(changes) { // lost by an earlier step
		next(errClusterNotAllowed)
		return
	}
	result, p := errShuttingDown, &plan{session: s}
	s.conn.BeginAccessChange()
	s.unaudited = changes
	p.admin(a, func(_ *mail.Response, e *proto.Error) { result = e })
	p.next(func() {
		s.conn.EndAccessChange()
		switch {
		case result == nil:
			s.auditAccess(core.AuditOK)
			r.log.Info("users or grants were changed", "changes", len(changes), "protocol", "kafka",
				"remote", s.conn.Remote())
		case result.Code == proto.CodeTimedOut:
			s.auditAccess(core.AuditUnknown)
		default:
			s.auditAccess(core.AuditFailed)
		}
		r.Refresh()
		next(result)
	})
}

// mayApply reports whether the client may make changes. Setting a quota can require creating its user.
func (s *session) mayApply(changes []proto.AccessChange) bool {
	onlyQuotas := !slices.ContainsFunc(changes, func(c proto.AccessChange) bool {
		return c.Op != proto.AccessOpCreate && !access.SetsRate(c.Op)
	})
	return s.conn.Permissions().IsAdmin() || onlyQuotas && s.conn.May(proto.ResourceCluster, "", access.AlterQuotas)
}

// auditAccess writes the pending changes to users and grants to the audit log, now that their
// outcome is known.
func (s *session) auditAccess(outcome string) {
	for i := range s.unaudited {
		c := &s.unaudited[i]
		name, _ := access.ChangedPrincipal(c)
		s.conn.Audit(core.AuditPolicy, outcome, name, access.ChangeText(c))
	}
	s.unaudited = nil
}
