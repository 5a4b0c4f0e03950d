package native

import (
	"bytes"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// handle serves a complete request. p is valid only during the call. A handler that returns an
// error has not responded, and handle rejects its request. The handlers of frequent commands decode
// the payload themselves, to save allocations.
func (s *session) handle(p []byte) {
	h := s.in.header
	var e *proto.Error
	switch h.Command {
	case proto.CommandHello:
		s.hello(h.RequestID, p)
	case proto.CommandAuth:
		s.auth(h.RequestID, p)
	case proto.CommandPing:
		s.ping(h.RequestID, p)
	case proto.CommandCredit:
		s.credit(h.RequestID, p)
	case proto.CommandFetch:
		e = s.fetch(h.RequestID, p)
	case proto.CommandCommitOffset:
		e = s.commitOffset(h.RequestID, p)
	case proto.CommandLease:
		e = s.lease(h.RequestID, p)
	case proto.CommandSettle:
		e = s.settleLeases(h.RequestID, p)
	case proto.CommandApplyChanges, proto.CommandAlterAccess, proto.CommandImportJobs, proto.CommandDescribeBroker, proto.CommandCloseConnection,
		proto.CommandAcknowledgeAlert, proto.CommandCancelScheduled, proto.CommandDescribeScheduled,
		proto.CommandAlterSchedule, proto.CommandExportScheduled, proto.CommandImportScheduled:
		e = s.decodeAndHandle(h.RequestID, h.Command, bytes.Clone(p)) // another thread may use their byte slices
	default:
		e = s.decodeAndHandle(h.RequestID, h.Command, p)
	}
	if e != nil {
		s.reject(h.RequestID, e)
	}
}

// decodeAndHandle serves a request as a new message, which a shard may keep. Its byte slices alias p, which is
// reused. A handler that keeps one must clone it, unless handle has cloned the payload.
func (s *session) decodeAndHandle(id uint64, command proto.Command, p []byte) *proto.Error {
	m := proto.NewRequest(command)
	if err := m.Decode(p); err != nil {
		return proto.AsError(err)
	}
	if s.needsConfirmation(m) {
		s.awaitConfirmation(id, m)
		return nil
	}
	return s.dispatch(id, m)
}

// dispatch passes a decoded request to its handler.
func (s *session) dispatch(id uint64, m proto.Message) *proto.Error {
	command := m.Command()
	switch m := m.(type) {
	case *proto.AlterAccessRequest:
		return s.alterAccess(id, m)
	case *proto.ApplyChangesRequest:
		return s.applyChanges(id, m)
	case *proto.DescribeAccessRequest:
		return s.describeAccess(id, m)
	case *proto.MetadataRequest:
		return s.metadata(id, m)
	case *proto.SubscribeRequest:
		return s.subscribe(id, m)
	case *proto.ListOffsetsRequest:
		return s.listOffsets(id, m)
	case *proto.DescribeTopicRequest:
		return s.describeTopic(id, m)
	case *proto.VerifyTopicRequest:
		return s.verifyTopic(id, m)
	case *proto.DescribeRemoteRequest:
		return s.describeRemote(id, m)
	case *proto.AlterRemoteRequest:
		return s.alterRemote(id, m)
	case *proto.DescribeBrokerRequest, *proto.CloseConnectionRequest, *proto.AcknowledgeAlertRequest:
		return s.callOperator(id, m)
	case *proto.BalanceShardsRequest:
		return s.balanceShards(id, m)
	case *proto.DescribeReplicasRequest:
		return s.describeReplicas(id, m)
	case *proto.DeleteRecordsRequest:
		return s.deleteRecords(id, m)
	case *proto.CancelScheduledRequest, *proto.DescribeScheduledRequest, *proto.AlterScheduleRequest,
		*proto.ExportScheduledRequest, *proto.ImportScheduledRequest:
		return s.schedule(id, m)
	case *proto.FetchOffsetsRequest:
		return s.fetchOffsets(id, m)
	case *proto.ListGroupsRequest:
		return s.listGroups(id, m)
	case *proto.JoinGroupRequest, *proto.HeartbeatRequest, *proto.LeaveGroupRequest, *proto.FenceGroupRequest,
		*proto.DescribeGroupRequest, *proto.DeleteGroupRequest, *proto.DeleteOffsetsRequest:
		return s.groupCommand(id, m)
	case *proto.InitTransactionRequest, *proto.EndTransactionRequest, *proto.DescribeTransactionsRequest,
		*proto.AbortTransactionRequest:
		return s.sendTransaction(id, m, command == proto.CommandInitTransaction)
	case *proto.DescribeQueueRequest:
		return s.describeQueue(id, m)
	case *proto.DescribeDeadLettersRequest:
		return s.describeDeadLetters(id, m)
	case *proto.MarkDeadLettersRequest:
		return s.markDeadLetters(id, m)
	case *proto.ExportJobsRequest:
		return s.sendCopyJobs(id, m, m.Group, m.TopicID, m.Partition)
	case *proto.ImportJobsRequest:
		return s.importJobs(id, m)
	case *proto.FindJobRequest:
		return s.findJob(id, m)
	case *proto.DescribeQueueConfigRequest:
		return s.describeQueueConfig(id, m)
	case *proto.CreateTopicRequest, *proto.DeleteTopicRequest, *proto.AlterTopicRequest, *proto.InitProducerRequest,
		*proto.AlterQueueRequest, *proto.DescribeClusterRequest, *proto.AlterClusterRequest:
		return s.admin(id, m)
	}
	core.Assert(false, "every command with a rule has a handler")
	return nil
}
