package native

import (
	"crypto/rand"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// alterAccess passes changes of users and grants to the shard of the metadata partition.
func (s *session) alterAccess(id uint64, m *proto.AlterAccessRequest) *proto.Error {
	a := s.newAlteration(m.Changes)
	a.MetadataEpoch = m.MetadataEpoch
	if e := s.forwardAdmin(id, a, m.TimeoutMs, s.accessChange(a)); e != nil {
		return e
	}
	s.conn.BeginAccessChange()
	return nil
}

func (s *session) newAlteration(changes []proto.AccessChange) *access.Alteration {
	a := &access.Alteration{By: s.conn.Principal.Name, AtMs: uint64(s.reactor.Wall().UnixMilli()),
		Changes: changes, SignIn: s.conn.SignIn()}
	rand.Read(a.Key[:])
	return a
}

// accessChange returns the log entry of an alteration, with the changes that it implies. The shard expands them
// again, because this node's policy may be out of date.
func (s *session) accessChange(a *access.Alteration) *change {
	expected := a.Changes
	if changes, e := s.reactor.Policy().Expand(a); e == nil {
		expected = changes
	}
	if !a.InBatch { // the shard rejects more
		expected = expected[:min(len(expected), access.ChangesMax)]
	}
	return &change{message: "users or grants were changed", attrs: []any{"changes", accessChanges(expected)}}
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
