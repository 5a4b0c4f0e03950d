package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// This file handles joins, leaves and expiry. share.go and queue.go reassign the partitions.

// Join adds a member or updates its subscription. The pattern must already be validated.
func (g *Group) Join(j *Joining, catalog Catalog, now int64) (*Member, error) {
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
		known = g.Static(j.Instance)
	}
	more := joiningWeight(j, names)
	if known != nil {
		more -= known.weight()
	}
	if known == nil && len(g.Members) >= core.GroupMembersMax {
		return nil, errFull
	}
	if known == nil {
		more += g.sharesWeight(len(g.Members)+1, g.partitions()) -
			g.sharesWeight(len(g.Members), g.partitions())
	}
	if weight := g.Weight(); more > 0 && weight+more > g.WeightMax {
		return nil, &RoomError{Weight: weight, More: more, Max: g.WeightMax}
	}
	if m == nil {
		m = g.Static(j.Instance)
		switch {
		case m != nil:
			g.take(m, j)
		default:
			m = &Member{ID: j.ID, Instance: j.Instance, Epoch: g.next()}
			m.Version = m.Epoch
			i, _ := g.place(j.ID)
			g.Members = slices.Insert(g.Members, i, m)
			g.EmptySince = 0
		}
	}
	m.Heard, m.Away = now, false
	if m.Session != j.Session || m.Rebalance != j.Rebalance || m.Client != j.Client ||
		m.Host != j.Host {
		g.Dirty = true
	}
	m.Session, m.Rebalance, m.Client, m.Host = j.Session, j.Rebalance, j.Client, j.Host
	wanted := m.pattern == nil && m.Pattern == "" && m.Names == nil || m.Pattern != j.Pattern ||
		!slices.Equal(m.Names, names)
	m.Names, m.Pattern, m.pattern = names, j.Pattern, pattern
	if wanted {
		g.Dirty = true
		g.unlooked = true
		if catalog.Epoch() >= g.catalogEpoch {
			// With an older view, keep the known topics until a newer one arrives.
			g.look(catalog, now)
		}
		g.share(now)
	} else {
		g.Refresh(catalog, now)
	}
	return m, nil
}

// Leave ends a membership. A static member that will return stays until its session expires.
func (g *Group) Leave(m *Member, returning bool, wallMillis, now int64) {
	if returning && m.Instance != "" {
		m.Heard = now
		if !m.Away {
			m.Away, g.Dirty = true, true
		}
		return
	}
	g.remove(m, wallMillis)
	g.share(now)
}

// Expire removes and returns the members that timed out or failed to release revoked partitions.
func (g *Group) Expire(wallMillis, now int64) []*Member {
	if g.classic != nil {
		return g.expireClassic(wallMillis, now)
	}
	var gone []*Member
	for _, m := range g.Members {
		if now-m.Heard >= m.Session || m.MoveBy != 0 && now >= m.MoveBy {
			gone = append(gone, m)
		}
	}
	for _, m := range gone {
		g.remove(m, wallMillis)
	}
	if len(gone) > 0 {
		g.share(now)
	}
	return gone
}
