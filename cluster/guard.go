package cluster

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// An admin command that got no response may still be in flight. It carries the metadata epoch that
// its client had seen, and is rejected if another admin command has changed the same subject (a
// node, topic, partition, queue group or principal) since then. See ADR 13.

// guardTable holds, for each slot, the epoch of the last admin command whose subject hashes to it.
// A collision only makes a client retry. A table is replaced, never modified.
type guardTable [256]uint64

// Guard is the condition under which an admin command may be applied.
type Guard struct {
	Seen  uint64 // the client's metadata epoch; 0 if it sent none
	Slots []byte // of the command's subjects, ascending
}

// Guarded is an admin command with its condition. It needs core.LevelSafeguards.
//
//	seen u64 | slots, as a string | the command, as a string
type Guarded struct {
	Guard
	Command Command // never a Guarded
}

func (*Guarded) kind() uint8 { return kindGuarded }

func (c *Guarded) append(b []byte) []byte {
	b = appendText(binary.BigEndian.AppendUint64(b, c.Seen), string(c.Slots))
	return appendText(b, string(AppendCommand(nil, c.Command)))
}

func (c *Guarded) decode(r *reader) {
	c.Seen, c.Slots = r.U64(), []byte(r.text())
	inner, err := []byte(r.text()), ErrCommandMalformed
	if len(inner) >= 2 && inner[1] != kindGuarded {
		c.Command, err = ParseCommand(inner)
	}
	r.Require(err == nil)
}

// GuardOf returns the guard for an admin request, or nil if the request or the feature level has
// none.
func (m *Metadata) GuardOf(request any) *Guard {
	if m.featureLevel < core.LevelSafeguards || !m.Clustered() {
		return nil
	}
	return m.SubjectsOf(request)
}

// compound is a request that consists of other admin requests. Its guard has no condition, because it has a Basis.
type compound interface {
	Parts() []any
}

// SubjectsOf is like GuardOf, but also returns a guard where commands don't store one.
func (m *Metadata) SubjectsOf(request any) *Guard {
	g, guarded := new(Guard), false
	g.Seen, guarded = m.visitSubjects(request, func(subject ...any) {
		g.Slots = append(g.Slots, byte(crc32.ChecksumIEEE(subjectText(subject...))))
	})
	if !guarded {
		return nil
	}
	slices.Sort(g.Slots)
	g.Slots = slices.Compact(g.Slots)
	return g
}

func subjectText(subject ...any) []byte { return fmt.Appendln(nil, subject...) }

// visitSubjects calls add for each subject of a request, and returns the metadata epoch that its client has seen.
func (m *Metadata) visitSubjects(request any, add func(subject ...any)) (seen uint64, guarded bool) {
	addTopic := func(name string, id core.TopicID) {
		if topic, ok := m.byID.get(id); ok {
			name = topic.Name
		}
		add("topic", name)
	}
	switch r := request.(type) {
	case compound:
		for _, part := range r.Parts() {
			m.visitSubjects(part, add) // a new topic has none, because its name is checked instead
		}
	case *proto.AlterTopicRequest:
		seen = r.MetadataEpoch
		addTopic(r.Name, r.TopicID)
	case *proto.DeleteTopicRequest:
		seen = r.MetadataEpoch
		addTopic(r.Name, r.TopicID)
	case *proto.AlterQueueRequest:
		seen = r.MetadataEpoch
		add("group", r.Group)
	case *access.Alteration:
		seen = r.MetadataEpoch
		for i := range r.Changes {
			name, _ := access.ChangedPrincipal(&r.Changes[i])
			add("principal", name)
			if e := m.access.Entry(name); e != nil && r.InBatch { // a plan depends on whether a role has a deny
				for _, role := range e.Roles {
					add("principal", role)
				}
			}
		}
	case *proto.AlterClusterRequest:
		seen = r.MetadataEpoch
		switch r.Action {
		case proto.ClusterActionSetFactor, proto.ClusterActionUnpin:
			add("topic", r.Topic)
		case proto.ClusterActionMoveReplicas, proto.ClusterActionTransferLeader:
			add("partition", r.Topic, r.Partition)
		case proto.ClusterActionAbandon:
			for _, node := range r.Replicas {
				add("node", node)
			}
		default: // 0 stands for the whole cluster
			add("node", r.NodeID)
		}
	default:
		return 0, false
	}
	return seen, true
}

// CheckGuard returns an error if another admin command has changed the same subject since the
// metadata epoch that the client saw. g may be nil.
func (m *Metadata) CheckGuard(g *Guard) *proto.Error {
	if g == nil || g.Seen == 0 || m.guards == nil {
		return nil
	}
	for _, slot := range g.Slots {
		if at := m.guards[slot]; at > g.Seen {
			return m.staleError(g.Seen, at)
		}
	}
	return nil
}

func (m *Metadata) staleError(seen, changed uint64) *proto.Error {
	return withLimit(m.epoch, proto.CodeStaleEpoch.Errorf(
		"the command is based on metadata epoch %d, but another admin command took effect at epoch %d; nothing was changed, so check the current state and try again",
		seen, changed))
}

func (m *Metadata) applyGuarded(c *Guarded, change *Change) *proto.Error {
	if err := m.CheckGuard(&c.Guard); err != nil {
		return err
	}
	if err := m.applyAllowed(c.Command, change); err != nil {
		return err
	}
	var table guardTable
	if m.guards != nil {
		table = *m.guards
	}
	for _, slot := range c.Slots {
		table[slot] = m.epoch
	}
	m.guards = &table
	return nil
}

// appendGuards appends the table's part of a snapshot.
func (m *Metadata) appendGuards(b []byte) []byte {
	if b = appendBool(b, m.guards != nil); m.guards != nil {
		for _, epoch := range m.guards {
			b = binary.BigEndian.AppendUint64(b, epoch)
		}
	}
	return b
}

func (m *Metadata) restoreGuards(r *reader) {
	if r.bool() {
		m.guards = new(guardTable)
		for i := range m.guards {
			m.guards[i] = r.U64()
		}
	}
}
