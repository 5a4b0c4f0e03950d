package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// handle serves a complete request. p is valid only during the call.
func (s *session) handle(p []byte) {
	h := s.in.header
	switch h.Command {
	case proto.CommandHello:
		s.hello(h.RequestID, p)
	case proto.CommandAuth:
		s.auth(h.RequestID, p)
	case proto.CommandAlterAccess:
		s.alterAccess(h.RequestID, p)
	case proto.CommandDescribeAccess:
		s.describeAccess(h.RequestID, p)
	case proto.CommandPing:
		s.ping(h.RequestID, p)
	case proto.CommandCredit:
		s.credit(h.RequestID, p)
	case proto.CommandMetadata:
		s.metadata(h.RequestID, p)
	case proto.CommandFetch:
		s.fetch(h.RequestID, p)
	case proto.CommandListOffsets:
		s.listOffsets(h.RequestID, p)
	case proto.CommandDescribeTopic:
		s.describeTopic(h.RequestID, p)
	case proto.CommandVerifyTopic:
		s.verifyTopic(h.RequestID, p)
	case proto.CommandDescribeRemote:
		s.describeRemote(h.RequestID, p)
	case proto.CommandAlterRemote:
		s.alterRemote(h.RequestID, p)
	case proto.CommandDescribeBroker:
		s.callOperator(h.RequestID, &proto.DescribeBrokerRequest{}, p)
	case proto.CommandCloseConnection:
		s.callOperator(h.RequestID, &proto.CloseConnectionRequest{}, p)
	case proto.CommandAcknowledgeAlert:
		s.callOperator(h.RequestID, &proto.AcknowledgeAlertRequest{}, p)
	case proto.CommandDescribeReplicas:
		s.describeReplicas(h.RequestID, p)
	case proto.CommandDescribeCluster, proto.CommandAlterCluster:
		s.admin(h.RequestID, h.Command, p)
	case proto.CommandSubscribe:
		s.subscribe(h.RequestID, p)
	case proto.CommandDeleteRecords:
		s.deleteRecords(h.RequestID, p)
	case proto.CommandCancelScheduled:
		s.schedule(h.RequestID, &proto.CancelScheduledRequest{}, p)
	case proto.CommandDescribeScheduled:
		s.schedule(h.RequestID, &proto.DescribeScheduledRequest{}, p)
	case proto.CommandAlterSchedule:
		s.schedule(h.RequestID, &proto.AlterScheduleRequest{}, p)
	case proto.CommandExportScheduled:
		s.schedule(h.RequestID, &proto.ExportScheduledRequest{}, p)
	case proto.CommandImportScheduled:
		s.schedule(h.RequestID, &proto.ImportScheduledRequest{}, p)
	case proto.CommandCommitOffset:
		s.commitOffset(h.RequestID, p)
	case proto.CommandFetchOffsets:
		s.fetchOffsets(h.RequestID, p)
	case proto.CommandJoinGroup, proto.CommandHeartbeat, proto.CommandLeaveGroup,
		proto.CommandFenceGroup, proto.CommandListGroups,
		proto.CommandDescribeGroup, proto.CommandDeleteGroup, proto.CommandDeleteOffsets:
		s.groupCommand(h.RequestID, h.Command, p)
	case proto.CommandInitTransaction, proto.CommandEndTransaction, proto.CommandDescribeTransactions,
		proto.CommandAbortTransaction:
		s.transactionCommand(h.RequestID, h.Command, p)
	case proto.CommandLease:
		s.lease(h.RequestID, p)
	case proto.CommandSettle:
		s.settleLeases(h.RequestID, p)
	case proto.CommandDescribeQueue:
		s.describeQueue(h.RequestID, p)
	case proto.CommandDescribeDeadLetters:
		s.describeDeadLetters(h.RequestID, p)
	case proto.CommandMarkDeadLetters:
		s.markDeadLetters(h.RequestID, p)
	case proto.CommandExportJobs:
		s.exportJobs(h.RequestID, p)
	case proto.CommandImportJobs:
		s.importJobs(h.RequestID, p)
	case proto.CommandFindJob:
		s.findJob(h.RequestID, p)
	case proto.CommandDescribeQueueConfig:
		s.describeQueueConfig(h.RequestID, p)
	case proto.CommandCreateTopic, proto.CommandDeleteTopic, proto.CommandAlterTopic,
		proto.CommandInitProducer, proto.CommandAlterQueue:
		s.admin(h.RequestID, h.Command, p)
	default:
		core.Assert(false, "every command with a rule has a handler")
	}
}
