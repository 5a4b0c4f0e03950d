package group

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
)

// This file handles joins, leaves and expiry. assign.go and queue.go reassign the partitions.

// Join adds a member or updates its subscription. The pattern must already be validated.
func (g *Group) Join(j *JoinParams, catalog Catalog, now int64) (*Member, error) {
	m := cmp.Or(g.Member(j.ID), g.StaticMember(j.Instance))
	s, err := g.admit(j, m)
	switch {
	case err != nil:
		return nil, err
	case m == nil:
		m = &Member{ID: j.ID, Instance: j.Instance, Epoch: g.nextEpoch()}
		m.Version = m.Epoch
		g.insertMember(m)
		g.EmptySince = 0
	case m.ID != j.ID:
		g.replaceStatic(m, j)
	}
	m.LastHeartbeat, m.Away = now, false
	if m.SessionTimeout != j.SessionTimeout || m.RebalanceTimeout != j.RebalanceTimeout ||
		m.Client != j.Client || m.Host != j.Host {
		g.Dirty = true
	}
	g.membersBytes -= m.baseSize()
	m.SessionTimeout, m.RebalanceTimeout, m.Client, m.Host =
		j.SessionTimeout, j.RebalanceTimeout, j.Client, j.Host
	g.membersBytes += m.baseSize()
	g.expiresAt = earlier(g.expiresAt, m.deadline())
	changed := s != m.subscription
	if changed {
		g.subscribe(m, s)
		m.access = memberAccess{}
	}
	if g.setAccess(m, j.Readable) || changed {
		g.unresolved = g.unresolved || s.members == 1 || g.unusedTopics || g.hasMoreRoom() ||
			catalog.Epoch() > g.catalogEpoch
		if g.unresolved && catalog.Epoch() >= g.catalogEpoch {
			// If the catalog is older than the last one used, the group keeps its known topics
			// until a newer catalog arrives.
			g.resolveTopics(catalog, now)
		}
		g.reassign(now)
	} else {
		g.Refresh(catalog, now)
	}
	return m, nil
}

// admit returns the subscription of a member that may join. It replaces old, unless that is nil.
func (g *Group) admit(j *JoinParams, old *Member) (s *subscription, err error) {
	if old == nil && len(g.Members) >= core.GroupMembersMax {
		g.reached = core.GroupLimitMembers
		return nil, errFull
	}
	size, names := g.Size(), len(g.names.list)
	if s = g.subscriptionTo(j.Names, j.Pattern); s.compiled == nil {
		s.compiled, err = compile(j.Pattern)
	}
	if err == nil {
		err = g.fit(j, s, old, size)
	}
	if err != nil {
		g.names.truncate(names)
		return nil, err
	}
	if len(g.names.list) > names {
		g.findTopicNames()
	}
	return s, nil
}

// Leave ends a membership. A static member that will return stays until its session expires.
func (g *Group) Leave(m *Member, returning bool, wallMillis, now int64) {
	if returning && m.Instance != "" {
		m.LastHeartbeat = now
		if !m.Away {
			m.Away, g.Dirty = true, true
		}
		return
	}
	g.remove(m, wallMillis)
	g.reassign(now)
}

// Expire removes and returns the members that timed out or failed to release revoked partitions.
func (g *Group) Expire(wallMillis, now int64) []*Member {
	if g.classic != nil {
		return g.expireClassic(wallMillis, now)
	}
	var gone []*Member
	for _, m := range g.Members {
		if now-m.LastHeartbeat >= m.SessionTimeout || m.RebalanceDeadline != 0 && now >= m.RebalanceDeadline {
			gone = append(gone, m)
		}
	}
	for _, m := range gone {
		g.remove(m, wallMillis)
	}
	if len(gone) > 0 {
		g.reassign(now)
	}
	return gone
}
