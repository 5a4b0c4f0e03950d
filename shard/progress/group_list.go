package progress

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// The bodies of mail.MessageListGroups are
//
//	request   the coordinator's partition number u32 | the number of coordinators u32
//	response  partition ID u64 | groups to the end, each: queue u8 | epoch i64 | name: length u16, bytes
//
// A response is smaller than the table's snapshot, so it always fits into a message.
const _ = uint(mail.MessageBodyBytesMax/2 - core.StateFrameBytesMax)

// ListedGroup is a group that has state in a partition.
type ListedGroup struct {
	Name  string
	Queue bool
	Epoch int64 // the highest epoch that the partition has seen
}

// GroupsQuery returns the body of a request for the groups of one coordinator.
func GroupsQuery(coordinator core.PartitionNumber, coordinators int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(coordinator)), uint32(coordinators))
}

// ListGroups handles mail.MessageListGroups. cs is nil if no group has ever read the partition.
func (m *Shard) ListGroups(cs *Log, r *mail.Message) {
	d := core.Decoder{Rest: r.Body}
	coordinator, coordinators := d.U32(), d.U32()
	if d.Failed || coordinator >= coordinators {
		m.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeMalformedRequest})
		return
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(r.Partition))
	for i := 0; cs != nil && i < cs.Table.Groups(); i++ {
		if name, s := cs.Table.At(i); proto.PartitionForKey([]byte(name), coordinators) == coordinator {
			b = cs.appendListedGroup(b, name, &s)
		}
	}
	m.RespondToRPC(r.From, r.RequestID, mail.Message{Body: b})
}

func (cs *Log) appendListedGroup(b []byte, name string, s *offsetstate.State) []byte {
	queue := byte(0)
	if cs.Table.Window(name) != nil {
		queue = 1
	}
	b = binary.BigEndian.AppendUint64(append(b, queue), uint64(max(s.Owner, cs.Table.StartEpoch(name))))
	return append(binary.BigEndian.AppendUint16(b, uint16(len(name))), name...)
}

// ParseGroupList parses the response to mail.MessageListGroups. It returns false if the body is malformed.
func ParseGroupList(body []byte) (id core.PartitionID, groups []ListedGroup, ok bool) {
	d := core.Decoder{Rest: body}
	for id = core.PartitionID(d.U64()); len(d.Rest) > 0 && !d.Failed; {
		g := ListedGroup{Queue: d.U8() == 1, Epoch: int64(d.U64())}
		g.Name = string(d.Take(int(d.U16())))
		d.Require(core.GroupNameProblem(g.Name) == "")
		groups = append(groups, g)
	}
	return id, groups, !d.Failed
}
