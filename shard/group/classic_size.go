package group

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// The clients decide how large a classic group is, and a rebalance can't finish without their metadata and
// assignments. As the group grows, it therefore takes these steps (ADR 17):
//
//  1. It packs them.
//  2. It keeps them only in memory, and stores an outline.
//  3. It rejects new members.
//  4. Its members keep their previous metadata and assignments.

const (
	// classicJoinBytesMax is the size up to which a group accepts new members. Its current members can make
	// it grow to classicBytesMax.
	classicJoinBytesMax = 2 << 20
	classicBytesMax     = 4 << 20

	// leaderBytesMax limits the unpacked metadata that new members can add to the leader's response.
	// Clients reject responses of about 100 MB.
	leaderBytesMax = 64 << 20

	// growthRetryTime is the time after which a group that lacked room may rebalance to try again.
	growthRetryTime = int64(30 * time.Second)
)

// emptyConsumerBytes is both a consumer's assignment without partitions and its metadata without topics.
const emptyConsumerBytes = "\x00\x00" + "\x00\x00\x00\x00" + "\xff\xff\xff\xff"

// encodeMetadata returns a copy of a member's metadata in the form that the group keeps.
func (g *Group) encodeMetadata(b []byte) []byte {
	if g.wide && g.classic.protocolType == consumerProtocolType {
		return g.names.packSubscription(b)
	}
	return g.encode(b)
}

// encode is encodeMetadata for any other bytes.
func (g *Group) encode(b []byte) []byte {
	if g.wide {
		return g.names.pack(b)
	}
	return bytes.Clone(b)
}

// decode returns metadata or an assignment in the form that clients use.
func (g *Group) decode(b []byte) []byte {
	if g.wide {
		return unpacker{b, g.names.list}.bytes()
	}
	return b
}

func (g *Group) decodedLen(b []byte) int {
	if g.wide {
		return packed(b).unpackedLen()
	}
	return len(b)
}

// rewrite replaces the metadata and then the assignments of all members.
func (g *Group) rewrite(metadata, assignment func([]byte) []byte) {
	for _, m := range g.Members {
		for i := range m.classic.protocols {
			p := &m.classic.protocols[i]
			p.Metadata = metadata(p.Metadata)
		}
	}
	for _, m := range g.Members {
		m.classic.assignment = assignment(m.classic.assignment)
	}
	for i, b := range g.classic.orphans {
		g.classic.orphans[i] = assignment(b)
	}
}

// packFor packs the group if its record has no room for more bytes.
func (g *Group) packFor(more int) {
	if !g.wide && more > 0 && g.fullSize()+more > max(g.SizeMax, wideBytesMin) {
		g.wide, g.Dirty = true, true
		g.rewrite(g.encodeMetadata, g.encode)
	}
}

// dropUnusedPackedNames removes the names that no metadata or assignment refers to.
func (g *Group) dropUnusedPackedNames() {
	used := g.names.usage()
	use := func(b []byte) []byte {
		for t := range packed(b).tokens {
			if t.kind == tokenNames {
				used.add(t.names)
			}
		}
		return b
	}
	g.rewrite(use, use)
	if moved := g.names.keep(used); moved != nil {
		renumber := func(b []byte) []byte { return packed(b).renumber(moved) }
		g.rewrite(renumber, renumber)
	}
}

// fitClassic encodes the metadata of m, which replaces old unless that is nil. It reports whether m can
// join. A current member can do so with its previous metadata if there is no room for the new one.
func (g *Group) fitClassic(m, old *Member, now int64) bool {
	replaced, outline := 0, m.outlineSize()
	if len(g.Members) == 0 {
		outline += core.GroupNameBytesMax // for the elected protocol
	}
	if old != nil {
		replaced, outline = old.joinSize(), outline-old.outlineSize()
	}
	if g.packFor(m.joinSize() - replaced); old != nil {
		replaced = old.joinSize()
	}
	if outline > 0 && g.outlineSize()+outline > g.SizeMax {
		g.reached = g.sizeLimit
		return false
	}
	before, names := g.fullSize(), len(g.names.list)
	for i := range m.classic.protocols {
		p := &m.classic.protocols[i]
		p.Metadata = g.encodeMetadata(p.Metadata)
	}
	after := g.fullSize() + m.joinSize() - replaced
	reached := g.classicLimit(before, after, classicBytesMax)
	if old == nil && !g.hasVacancy() {
		reached = cmp.Or(g.leaderLimit(m), g.classicLimit(before, after+g.lacking(), classicJoinBytesMax))
	}
	if reached == core.GroupLimitNone {
		return true
	}
	g.reached = reached
	g.names.truncate(names)
	if old == nil || !slices.EqualFunc(old.classic.protocols, m.classic.protocols,
		func(a, b kmsg.JoinGroupRequestProtocol) bool { return a.Name == b.Name }) {
		return false
	}
	m.classic.protocols, m.classic.lacks = old.classic.protocols, after-before
	old.classic.lacks, g.classic.retryAt, g.Dirty = m.classic.lacks, now+growthRetryTime, true
	return true
}

// classicLimit returns the limit that keeps the group from growing from one size to another, if any.
func (g *Group) classicLimit(before, after, sizeMax int) core.GroupLimit {
	switch {
	case after <= before:
	case after > sizeMax:
		return core.GroupLimitSize
	case after > g.classic.memoryMax:
		return core.GroupLimitMemory
	}
	return core.GroupLimitNone
}

// leaderLimit returns a limit if a new member would make the leader's response too large.
func (g *Group) leaderLimit(joining *Member) core.GroupLimit {
	total := g.decodedLen(joining.classic.protocols[0].Metadata)
	for _, m := range g.Members {
		total += g.decodedLen(m.classic.protocols[0].Metadata)
	}
	if total > leaderBytesMax {
		return core.GroupLimitSize
	}
	return core.GroupLimitNone
}

// lacking returns the bytes that the group needs for the metadata and assignments that it had to ignore.
func (g *Group) lacking() int {
	total := g.classic.lacks
	for _, m := range g.Members {
		total += m.classic.lacks
	}
	return total
}

// assignClassic ends a rebalance with the leader's assignments. If they don't fit or are based on outdated
// metadata, consumers keep their previous ones. It returns false if neither is possible.
func (g *Group) assignClassic(assignments []kmsg.SyncGroupRequestGroupAssignment, truncated bool, now int64) bool {
	c, next := g.classic, make([][]byte, len(g.Members))
	growth := func() (more int) {
		for i, m := range g.Members {
			more += len(next[i]) - len(m.classic.assignment)
		}
		return more - c.orphanBytes()
	}
	for _, a := range assignments {
		if i, ok := g.memberIndex(a.MemberID); ok {
			next[i] = a.MemberAssignment
		}
	}
	g.packFor(growth())
	for i := range next {
		next[i] = g.encode(next[i])
	}
	size, more := g.fullSize(), growth()
	if c.lacks = 0; truncated {
		more = classicBytesMax
	}
	if reached := g.classicLimit(size, size+more, classicBytesMax); reached != core.GroupLimitNone {
		g.reached, c.lacks, c.retryAt = reached, more, now+growthRetryTime
	}
	keep := g.lacking() > 0 && c.protocolType == consumerProtocolType &&
		(len(c.orphans) > 0 || slices.ContainsFunc(g.Members, g.hasAssignment))
	if c.lacks > 0 && !keep {
		return false
	}
	for i, m := range g.Members {
		switch {
		case !keep:
			m.classic.assignment, c.orphans = next[i], nil
		case g.hasAssignment(m):
		case len(c.orphans) > 0:
			m.classic.assignment = c.orphans[0]
			c.orphans = slices.Delete(c.orphans, 0, 1)
		default:
			m.classic.assignment = g.encode([]byte(emptyConsumerBytes))
		}
	}
	c.phase, g.Dirty = classicStable, true
	return true
}

// hasVacancy reports whether there are more orphans than members that have joined since the last rebalance.
func (g *Group) hasVacancy() bool {
	vacancies := len(g.classic.orphans)
	for _, m := range g.Members {
		if len(m.classic.assignment) == 0 {
			vacancies--
		}
	}
	return vacancies > 0
}

// hasAssignment reports whether a consumer may have partitions.
func (g *Group) hasAssignment(m *Member) bool {
	b := m.classic.assignment
	return len(b) > 0 && (g.decodedLen(b) != len(emptyConsumerBytes) || string(g.decode(b)[2:]) != emptyConsumerBytes[2:])
}

func (c *classic) orphanBytes() (total int) {
	for _, b := range c.orphans {
		total += len(b)
	}
	return total
}

// retryGrowth rebalances a stable group once it has the room that it lacked.
func (c *Coordinator) retryGrowth(e *groupState) {
	now := c.shard().Now
	if e.classic.retryAt == 0 || now < e.classic.retryAt || e.classic.phase != classicStable {
		return
	}
	lacking := e.lacking()
	if lacking == 0 {
		e.classic.retryAt = 0
		return
	}
	c.configure(e)
	size := e.fullSize()
	if e.reached = e.classicLimit(size, size+lacking, classicBytesMax); e.reached == core.GroupLimitNone {
		e.rebalance(now)
	}
	e.classic.retryAt = now + growthRetryTime
	c.Changed(e)
}
