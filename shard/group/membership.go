package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// This file handles joins, leaves and expiry. assign.go and queue.go reassign the partitions.

// Join adds a member or updates its subscription. The pattern must already be validated.
func (g *Group) Join(j *JoinParams, catalog Catalog, now int64) (*Member, error) {
	pattern, err := compile(j.Pattern)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(j.Names)
	slices.Sort(names)
	names = slices.Compact(names)
	m := g.Member(j.ID)
	known := m
	if known == nil {
		known = g.StaticMember(j.Instance)
	}
	more := joinSize(j, names)
	if known != nil {
		more -= known.size()
	}
	if known == nil && len(g.Members) >= core.GroupMembersMax {
		return nil, errFull
	}
	if known == nil {
		more += g.assignmentsSize(len(g.Members)+1, g.partitions()) -
			g.assignmentsSize(len(g.Members), g.partitions())
	}
	if size := g.Size(); more > 0 && size+more > g.SizeMax {
		return nil, &TooLargeError{Size: size, More: more, Max: g.SizeMax}
	}
	if m == nil {
		m = g.StaticMember(j.Instance)
		switch {
		case m != nil:
			g.replaceStatic(m, j)
		default:
			m = &Member{ID: j.ID, Instance: j.Instance, Epoch: g.nextEpoch()}
			m.Version = m.Epoch
			i, _ := g.memberIndex(j.ID)
			g.Members = slices.Insert(g.Members, i, m)
			g.EmptySince = 0
		}
	}
	m.LastHeartbeat, m.Away = now, false
	if m.SessionTimeout != j.SessionTimeout || m.RebalanceTimeout != j.RebalanceTimeout ||
		m.Client != j.Client || m.Host != j.Host {
		g.Dirty = true
	}
	m.SessionTimeout, m.RebalanceTimeout, m.Client, m.Host =
		j.SessionTimeout, j.RebalanceTimeout, j.Client, j.Host
	wanted := m.pattern == nil && m.Pattern == "" && m.Names == nil || m.Pattern != j.Pattern ||
		!slices.Equal(m.Names, names)
	m.Names, m.Pattern, m.pattern = names, j.Pattern, pattern
	if wanted {
		g.Dirty = true
		g.unresolved = true
		if catalog.Epoch() >= g.catalogEpoch {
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
