package native

import (
	"bytes"
	"crypto/rand"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// alterAccess passes changes of users and grants to the shard of the metadata partition.
func (s *session) alterAccess(id uint64, p []byte) {
	var m proto.AlterAccessRequest
	if err := m.Decode(bytes.Clone(p)); err != nil { // verifiers alias the input
		s.reject(id, proto.AsError(err))
		return
	}
	r := s.reactor
	a := &access.Alteration{By: s.conn.Principal.Name, AtMs: uint64(r.Wall().UnixMilli()),
		Changes: m.Changes, MetadataEpoch: m.MetadataEpoch}
	rand.Read(a.Key[:])
	if s.locksOut(a) {
		s.reject(id, proto.CodeInvalidRequest.Errorf(
			"this change would remove the last administrator: create another one first, or make the change through %s in the data directory",
			netio.SocketName))
		return
	}
	request := mail.Request{
		Kind: mail.RequestAdmin, Version: 1, ID: id, Partition: core.MetadataPartition,
		Wait: s.timeout(m.TimeoutMs), Received: r.Now(), Body: a,
	}
	if !s.send(r.Shard(core.MetadataPartition), &request) {
		s.reject(id, netio.ErrOverloaded)
		return
	}
	s.conn.BeginAccessChange()
	s.trackChange(id, &change{"users or grants were changed",
		[]any{"changes", accessChanges(m.Changes)}})
}

// locksOut reports whether a change would leave nobody who can manage users. This check only guards
// against a mistake. It is not repeated when the change is applied to the metadata, so two
// concurrent changes can still lock everyone out.
func (s *session) locksOut(a *access.Alteration) bool {
	if s.conn.Permissions() == access.Everything { // the admin socket always works
		return false
	}
	next, err := s.reactor.Policy().Apply(a)
	return err == nil && !next.Manageable()
}

// describeAccess responds from the current policy.
func (s *session) describeAccess(id uint64, p []byte) {
	var m proto.DescribeAccessRequest
	if err := m.Decode(p); err != nil {
		s.reject(id, proto.AsError(err))
		return
	}
	caller, policy := s.conn.Identity(), s.reactor.Policy()
	response := &proto.DescribeAccessResponse{Caller: caller.Name, CallerGroups: caller.Groups,
		Complete: s.conn.May(proto.ResourceCluster, "", proto.RightSecure)}
	entries := policy.Entries()
	if !response.Complete {
		entries = policy.Sources(caller)
	}
	response.Principals, response.More = access.Page(entries, m.After)
	if m.WithVerifiers {
		if e := s.conn.Allow(proto.ResourceCluster, "", proto.RightSecure); e != nil {
			s.reject(id, e)
			return
		}
		for i := range response.Principals {
			p := &response.Principals[i]
			p.Secrets = policy.Entry(p.Name).Secrets
		}
		s.conn.Audit(core.AuditAccess, core.AuditOK, "cluster", "read password verifiers")
	} else if s.predatesTransactions {
		hideTransactionGrants(response.Principals)
	}
	s.endPending(id)
	s.push(id, response)
}

// hideTransactionGrants removes the grants on transactional IDs from a page. Release 0.2's pulsectl
// rejects the whole page if it contains a resource type that it doesn't know.
func hideTransactionGrants(page []access.Entry) {
	for i := range page {
		page[i].Grants = slices.DeleteFunc(slices.Clone(page[i].Grants), // the policy owns the original
			func(g access.Grant) bool { return g.Resource == proto.ResourceTransaction })
	}
}
