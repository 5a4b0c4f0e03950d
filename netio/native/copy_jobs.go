package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// importJobs handles IMPORT_JOBS.
func (s *session) importJobs(id uint64, m *proto.ImportJobsRequest) *proto.Error {
	return s.sendCopyJobs(id, m, m.Group, m.TopicID, m.Partition)
}

// sendCopyJobs passes EXPORT_JOBS or IMPORT_JOBS to the owner of the partition.
func (s *session) sendCopyJobs(id uint64, m proto.Message, group string, topic [16]byte, number uint32) *proto.Error {
	r, e := s.groupScope(m.Command(), group)
	if e != nil {
		return e
	}
	if problem := core.GroupNameProblem(group); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	found, partition, e := r.Partition(topic, number)
	if e == nil { // archived jobs are messages
		if m, ok := m.(*proto.ExportJobsRequest); ok && m.Archive {
			e = s.conn.AllowTopic(found, proto.RightConsume)
		}
		if m, ok := m.(*proto.ImportJobsRequest); ok && m.Archived != nil {
			e = s.conn.AllowTopic(found, proto.RightProduce)
		}
	}
	if e != nil {
		return e
	}
	return s.forward(id, &mail.Request{Kind: mail.RequestCopyJobs, Partition: partition.ID, LeaderEpoch: -1, Body: m}, nil)
}
