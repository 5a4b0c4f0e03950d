package consensus

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3/raftpb"
)

// ErrMembersMalformed reports bytes that are not a valid encoding of Members.
var ErrMembersMalformed = errors.New("the stored list of metadata voters is malformed")

// Members are the nodes of the group, each list in ascending order.
//
// When several voters change at once, the old and new sets must both agree (joint consensus).
// Outgoing holds the former voters, and LearnersNext those of them that will become learners. The
// group leaves that state automatically.
type Members struct {
	Voters, Learners       []core.NodeID
	Outgoing, LearnersNext []core.NodeID
}

// Append appends the encoding: for each of the four lists its length u32 and the ids u32.
func (m *Members) Append(b []byte) []byte {
	for _, list := range m.lists() {
		b = binary.BigEndian.AppendUint32(b, uint32(len(*list)))
		for _, node := range *list {
			b = binary.BigEndian.AppendUint32(b, uint32(node))
		}
	}
	return b
}

// ParseMembers decodes the output of Append and returns the remaining bytes.
func ParseMembers(b []byte) (m Members, rest []byte, err error) {
	for _, list := range m.lists() {
		if len(b) < 4 || uint64(len(b)-4)/4 < uint64(binary.BigEndian.Uint32(b)) {
			return Members{}, nil, ErrMembersMalformed
		}
		n := binary.BigEndian.Uint32(b)
		for b = b[4:]; n > 0; n-- {
			*list = append(*list, core.NodeID(binary.BigEndian.Uint32(b)))
			b = b[4:]
		}
	}
	return m, b, nil
}

func (m *Members) lists() [4]*[]core.NodeID {
	return [...]*[]core.NodeID{&m.Voters, &m.Learners, &m.Outgoing, &m.LearnersNext}
}

func (m *Members) has(id uint64) bool {
	for _, list := range m.lists() {
		if slices.Contains(*list, core.NodeID(id)) && uint64(core.NodeID(id)) == id {
			return true
		}
	}
	return false
}

// Changing reports whether the group is in joint consensus.
func (m *Members) Changing() bool { return len(m.Outgoing) > 0 }

func (m *Members) state() *raftpb.ConfState {
	return &raftpb.ConfState{
		Voters: toRaftIDs(m.Voters), Learners: toRaftIDs(m.Learners), VotersOutgoing: toRaftIDs(m.Outgoing),
		LearnersNext: toRaftIDs(m.LearnersNext), AutoLeave: new(m.Changing()),
	}
}

func membersOf(s *raftpb.ConfState) Members {
	return Members{
		Voters: fromRaftIDs(s.GetVoters()), Learners: fromRaftIDs(s.GetLearners()),
		Outgoing: fromRaftIDs(s.GetVotersOutgoing()), LearnersNext: fromRaftIDs(s.GetLearnersNext()),
	}
}

func toRaftIDs(nodes []core.NodeID) []uint64 {
	ids := make([]uint64, len(nodes))
	for i, node := range nodes {
		ids[i] = uint64(node)
	}
	return ids
}

func fromRaftIDs(ids []uint64) []core.NodeID {
	if len(ids) == 0 {
		return nil
	}
	nodes := make([]core.NodeID, len(ids))
	for i, id := range ids {
		nodes[i] = core.NodeID(id)
	}
	slices.Sort(nodes)
	return nodes
}

// changes returns the steps that turn m into the target membership, or none if the two are equal.
func (m *Members) changes(to *Members) []*raftpb.ConfChangeSingle {
	var steps []*raftpb.ConfChangeSingle
	step := func(kind raftpb.ConfChangeType, node core.NodeID) {
		steps = append(steps, &raftpb.ConfChangeSingle{Type: kind.Enum(),
			NodeId: new(uint64(node))})
	}
	for _, node := range to.Voters {
		if !slices.Contains(m.Voters, node) {
			step(raftpb.ConfChangeAddNode, node)
		}
	}
	for _, node := range to.Learners {
		if !slices.Contains(m.Learners, node) && !slices.Contains(to.Voters, node) {
			step(raftpb.ConfChangeAddLearnerNode, node)
		}
	}
	for _, node := range slices.Concat(m.Voters, m.Learners) {
		if !slices.Contains(to.Voters, node) && !slices.Contains(to.Learners, node) {
			step(raftpb.ConfChangeRemoveNode, node)
		}
	}
	return steps
}
