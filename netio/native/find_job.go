package native

import (
	"bytes"
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// findJobOffsetBytesMax is more than any cursor that a shard returns.
const findJobOffsetBytesMax = 1024

// findJob passes FIND_JOB to the owner of the partition.
func (s *session) findJob(id uint64, m *proto.FindJobRequest) *proto.Error {
	r, e := s.groupScope(proto.CommandFindJob, m.Group)
	if e = cmp.Or(e, validateFindJob(m)); e != nil {
		return e
	}
	_, partition, e := r.Partition(m.TopicID, m.Partition)
	if e != nil {
		return e
	}
	m.ID, m.Cursor = bytes.Clone(m.ID), bytes.Clone(m.Cursor) // the frame is about to be reused
	return s.forward(id, &mail.Request{Kind: mail.RequestFindJob, Partition: partition.ID, LeaderEpoch: -1, Body: m}, nil)
}

func validateFindJob(m *proto.FindJobRequest) *proto.Error {
	switch problem := core.GroupNameProblem(m.Group); {
	case problem != "":
		return proto.CodeInvalidName.Errorf("%s", problem)
	case len(m.ID) > proto.IDBytesMax:
		return proto.CodeInvalidRequest.Errorf("the message ID is %d bytes long; the limit is %d",
			len(m.ID), proto.IDBytesMax)
	case len(m.Cursor) > findJobOffsetBytesMax:
		return proto.CodeInvalidRequest.Errorf("invalid cursor: use the one from the previous response")
	case len(m.ID) == 0 && m.Offset < 0:
		return proto.CodeInvalidRequest.Errorf("the offset is %d, but it must be 0 or more; a delayed job has no offset, so look it up by its ID",
			m.Offset)
	}
	return nil
}
