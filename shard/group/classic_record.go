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
func (g *Group) appendClassic(b []byte) []byte {
	c := g.classic
	if c == nil {
		return b
	}
	b = binary.AppendUvarint(append(b, byte(c.phase)), uint64(c.generation))
	b = appendText(appendText(b, c.protocolType), c.protocol)
	leader, ok := g.memberIndex(c.leader)
	if !ok {
		leader = -1
	}
	b = binary.AppendUvarint(b, uint64(leader+1))
	for _, m := range g.Members {
		b = appendText(b, string(m.classic.assignment))
		b = binary.AppendUvarint(b, uint64(len(m.classic.protocols)))
		for _, p := range m.classic.protocols {
			b = appendText(appendText(b, p.Name), string(p.Metadata))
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
		m.classic = &classicMember{assignment: r.blob()}
		for n := r.count(); n > 0 && !r.bad; n-- {
			m.classic.protocols = append(m.classic.protocols,
				kmsg.JoinGroupRequestProtocol{Name: r.text(), Metadata: r.blob()})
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

func (r *recordReader) blob() []byte { return bytes.Clone(r.bytes(uint64(r.int()))) }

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
		size += 2*textPrefixSize + len(m.protocols[i].Name) + len(m.protocols[i].Metadata)
	}
	return size
}
