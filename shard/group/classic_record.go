package group

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// The record of a classic group is that of a stream group without topics, followed by:
//
//	phase u8 | generation | protocol type | protocol | leader: its index+1 in the list of members
//	for each member: assignment | protocols uvarint, each: name | metadata
//
// It needs core.LevelCluster, because earlier releases treat data after the topics as corruption.
// With flagWide, the assignments and metadata are packed.
func (g *Group) appendClassic(b []byte) []byte {
	c := g.classic
	if c == nil {
		return b
	}
	phase := c.phase
	if c.outline || g.lacking() > 0 { // the next coordinator must ask the members for what is missing
		phase = classicJoining
	}
	b = binary.AppendUvarint(append(b, byte(phase)), uint64(c.generation))
	b = appendText(appendText(b, c.protocolType), c.protocol)
	b = appendMember(b, g.Member(c.leader)) // appendTopics has indexed the members
	for _, m := range g.Members {
		assignment := m.classic.assignment
		if c.outline || phase == classicSyncing {
			assignment = nil
		}
		b = appendText(b, assignment)
		b = binary.AppendUvarint(b, uint64(len(m.classic.protocols)))
		for _, p := range m.classic.protocols {
			if b = appendText(b, p.Name); c.outline {
				b = appendText(b, omittedMetadata)
			} else {
				b = appendText(b, p.Metadata)
			}
		}
	}
	return b
}

// classic reads what appendClassic wrote. The requests of a rebalance in progress were lost with
// their connections, so the group waits for every member again.
func (r *recordReader) classic(g *Group, now int64) {
	if len(r.b) == 0 {
		return
	}
	c := &classic{phase: classicPhase(r.byte()), generation: int32(r.int()), protocolType: r.text(),
		protocol: r.text()}
	if leader := r.member(g); leader != nil {
		c.leader = leader.ID
	}
	deadline := now + g.rebalanceTimeout()
	for _, m := range g.Members {
		m.classic = &classicMember{assignment: r.blob(g)}
		g.subscribe(m, nil)
		for n := r.count(); n > 0 && !r.bad; n-- {
			m.classic.protocols = append(m.classic.protocols,
				kmsg.JoinGroupRequestProtocol{Name: r.text(), Metadata: r.blob(g)})
		}
		r.bad = r.bad || len(m.classic.protocols) == 0
		if c.phase != classicStable {
			m.RebalanceDeadline = deadline
		}
	}
	g.classic = c
	r.bad = r.bad || c.phase > classicStable || c.generation < 0 || g.Kind != Stream ||
		len(g.Topics) > 0 || (c.phase == classicEmpty) != (len(g.Members) == 0)
}

func (r *recordReader) blob(g *Group) []byte {
	b := bytes.Clone(r.bytes(uint64(r.int())))
	r.bad = r.bad || g.wide && !packed(b).valid(len(g.names.list))
	return b
}

// size returns the maximum size of this part of the record, whichever protocol is elected.
func (c *classic) size() int {
	if c == nil {
		return 0
	}
	size := 1 + 5 + 2*textPrefixSize + 2 + len(c.protocolType)
	if c.phase != classicEmpty {
		size += core.GroupNameBytesMax
	}
	return size
}

func (m *classicMember) size() int {
	if m == nil {
		return 0
	}
	size := textPrefixSize + len(m.assignment) + 1
	for i := range m.protocols {
		size += 2*textPrefixSize + len(m.protocols[i].Name) + max(len(m.protocols[i].Metadata), len(omittedMetadata))
	}
	return size
}

// joinSize is the size of a classic member without its assignment.
func (m *Member) joinSize() int { return m.size() - len(m.classic.assignment) }

// omittedMetadata replaces the members' metadata in an outline. An outline is the record of a group that is
// too large to store: it has no assignments, and is in the phase classicJoining. To earlier releases, this
// value is a subscription without topics.
const omittedMetadata = "\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x07omitted"

func (g *Group) storesOutline() bool { return g.classic != nil && g.classic.outline }

// isOutlined reports whether a member comes from an outline, and has not rejoined since.
func (g *Group) isOutlined(m *Member) bool {
	b := m.classic.protocols[0].Metadata
	return g.decodedLen(b) == len(omittedMetadata) && string(g.decode(b)) == omittedMetadata
}

func (g *Group) outlineSize() int {
	size := g.headerSize()
	for _, m := range g.Members {
		size += m.outlineSize()
	}
	return size
}

func (m *Member) outlineSize() int {
	size := m.joinSize()
	for i := range m.classic.protocols {
		size -= max(0, len(m.classic.protocols[i].Metadata)-len(omittedMetadata))
	}
	return size
}
