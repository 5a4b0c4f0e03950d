package native

import (
	"crypto/rand"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// alterAccess passes changes of users and grants to the shard of the metadata partition.
func (s *session) alterAccess(id uint64, m *proto.AlterAccessRequest) *proto.Error {
	r := s.reactor
	a := &access.Alteration{By: s.conn.Principal.Name, AtMs: uint64(r.Wall().UnixMilli()),
		Changes: m.Changes, MetadataEpoch: m.MetadataEpoch, SignIn: s.conn.SignIn()}
	rand.Read(a.Key[:])
	// The shard expands the changes again, because this node's policy may be out of date.
	expected := m.Changes
	if changes, e := r.Policy().Expand(a); e == nil {
		expected = changes
	}
	c := &change{message: "users or grants were changed", attrs: []any{"changes", accessChanges(expected)}}
	if e := s.forwardAdmin(id, a, m.TimeoutMs, c); e != nil {
		return e
	}
	s.conn.BeginAccessChange()
	return nil
}

// describeAccess responds from the current policy.
func (s *session) describeAccess(id uint64, m *proto.DescribeAccessRequest) *proto.Error {
	policy := s.reactor.Policy()
	response, e := s.conn.DescribeAccess(policy, m)
	if e != nil {
		return e
	}
	if m.WithVerifiers && !m.WithACLs && m.After == "" && len(policy.ACLs()) > 0 {
		s.reactor.log.Warn("a backup of users omits the cluster's ACLs: use pulsectl of release 0.5 or later",
			"remote", s.conn.Remote())
	}
	return s.respond(id, response)
}
