package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// handle serves a complete request. p is valid only during the call. A handler that returns an
// error has not responded, and handle rejects its request.
func (s *session) handle(p []byte) {
	h := s.in.header
	var e *proto.Error
	switch h.Command {
	case proto.CommandHello:
		s.hello(h.RequestID, p)
	case proto.CommandAuth:
		s.auth(h.RequestID, p)
	case proto.CommandAlterAccess:
		e = s.alterAccess(h.RequestID, p)
	case proto.CommandDescribeAccess:
		e = s.describeAccess(h.RequestID, p)
	case proto.CommandPing:
		s.ping(h.RequestID, p)
	case proto.CommandCredit:
		s.credit(h.RequestID, p)
	case proto.CommandMetadata:
		e = s.metadata(h.RequestID, p)
	case proto.CommandFetch:
		e = s.fetch(h.RequestID, p)
	case proto.CommandListOffsets:
		e = s.listOffsets(h.RequestID, p)
	case proto.CommandDescribeTopic:
		e = s.describeTopic(h.RequestID, p)
	case proto.CommandVerifyTopic:
		e = s.verifyTopic(h.RequestID, p)
	case proto.CommandDescribeRemote:
		e = s.describeRemote(h.RequestID, p)
	case proto.CommandAlterRemote:
		e = s.alterRemote(h.RequestID, p)
	case proto.CommandDescribeBroker:
		e = s.callOperator(h.RequestID, &proto.DescribeBrokerRequest{}, p)
	case proto.CommandCloseConnection:
		e = s.callOperator(h.RequestID, &proto.CloseConnectionRequest{}, p)
	case proto.CommandAcknowledgeAlert:
		e = s.callOperator(h.RequestID, &proto.AcknowledgeAlertRequest{}, p)
	case proto.CommandDescribeReplicas:
		e = s.describeReplicas(h.RequestID, p)
	case proto.CommandDescribeCluster, proto.CommandAlterCluster:
		e = s.admin(h.RequestID, h.Command, p)
	case proto.CommandSubscribe:
		e = s.subscribe(h.RequestID, p)
	case proto.CommandDeleteRecords:
		e = s.deleteRecords(h.RequestID, p)
	case proto.CommandCancelScheduled:
		e = s.schedule(h.RequestID, &proto.CancelScheduledRequest{}, p)
	case proto.CommandDescribeScheduled:
		e = s.schedule(h.RequestID, &proto.DescribeScheduledRequest{}, p)
	case proto.CommandAlterSchedule:
		e = s.schedule(h.RequestID, &proto.AlterScheduleRequest{}, p)
	case proto.CommandExportScheduled:
		e = s.schedule(h.RequestID, &proto.ExportScheduledRequest{}, p)
	case proto.CommandImportScheduled:
		e = s.schedule(h.RequestID, &proto.ImportScheduledRequest{}, p)
	case proto.CommandCommitOffset:
		e = s.commitOffset(h.RequestID, p)
	case proto.CommandFetchOffsets:
		e = s.fetchOffsets(h.RequestID, p)
	case proto.CommandJoinGroup, proto.CommandHeartbeat, proto.CommandLeaveGroup,
		proto.CommandFenceGroup, proto.CommandListGroups,
		proto.CommandDescribeGroup, proto.CommandDeleteGroup, proto.CommandDeleteOffsets:
		e = s.groupCommand(h.RequestID, h.Command, p)
	case proto.CommandInitTransaction, proto.CommandEndTransaction, proto.CommandDescribeTransactions,
		proto.CommandAbortTransaction:
		e = s.transactionCommand(h.RequestID, h.Command, p)
	case proto.CommandLease:
		e = s.lease(h.RequestID, p)
	case proto.CommandSettle:
		e = s.settleLeases(h.RequestID, p)
	case proto.CommandDescribeQueue:
		e = s.describeQueue(h.RequestID, p)
	case proto.CommandDescribeDeadLetters:
		e = s.describeDeadLetters(h.RequestID, p)
	case proto.CommandMarkDeadLetters:
		e = s.markDeadLetters(h.RequestID, p)
	case proto.CommandExportJobs:
		e = s.exportJobs(h.RequestID, p)
	case proto.CommandImportJobs:
		e = s.importJobs(h.RequestID, p)
	case proto.CommandFindJob:
		e = s.findJob(h.RequestID, p)
	case proto.CommandDescribeQueueConfig:
		e = s.describeQueueConfig(h.RequestID, p)
	case proto.CommandCreateTopic, proto.CommandDeleteTopic, proto.CommandAlterTopic,
		proto.CommandInitProducer, proto.CommandAlterQueue:
		e = s.admin(h.RequestID, h.Command, p)
	default:
		core.Assert(false, "every command with a rule has a handler")
	}
	if e != nil {
		s.reject(h.RequestID, e)
	}
}
