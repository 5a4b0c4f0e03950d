package proto

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"testing"
)

// frameCase makes one golden frame.
type frameCase struct {
	file string
	name string
	id   uint64
	m    Message
}

var (
	vectorTopic = [16]byte{0x3f, 0x2a, 0x91, 0x0c, 0x55, 0x6e, 0x4d, 0x01, 0x8e, 0x77, 0x10, 0x20,
		0x30, 0x40, 0x50, 0x60}
	vectorOther = [16]byte{0xff, 0xee, 0xdd, 0xcc, 0xbb, 0xaa, 0x99, 0x88, 0x77, 0x66, 0x55, 0x44,
		0x33, 0x22, 0x11, 0x00}
)

const vectorTime = 1_700_000_000_000

// vectorNonce is that of the example in RFC 7677, section 3.
const vectorNonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"

// vectorBatch is a batch of one record, small enough for examples.
func vectorBatch() Batch {
	var b BatchBuilder
	if err := b.Append(&Record{Timestamp: vectorTime, Key: []byte("key"),
		Value: []byte("hello")}); err != nil {
		panic(err)
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	return batch
}

// stored is a batch as a broker hands it out.
func stored(b Batch, offset int64, epoch int32) Batch {
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	return b
}

func vectorAssignment() GroupAssignment {
	return GroupAssignment{Version: 9, Settled: true, Topics: []AssignedTopic{
		{TopicID: vectorTopic, Name: "orders", Partitions: []AssignedPartition{{0, 7}, {3, 9}}}}}
}

func frameCases() []frameCase {
	produced := vectorBatch()
	return []frameCase{
		{"hello.json", "hello request", 1,
			&HelloRequest{Magic: Magic, ClientName: "example", ClientVersion: "1.0"}},
		{"hello.json", "hello request with commands", 1,
			&HelloRequest{Magic: Magic, ClientName: "example",
				Commands: []CommandRange{{CommandProduce, 1, 1}, {CommandFetch, 1, 2}}}},
		{"auth.json", "scram, the client's first message", 2,
			&AuthRequest{Mechanism: MechanismSCRAM,
				Data: []byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO")}},
		{"auth.json", "scram, the broker's first message", 2,
			&AuthResponse{Data: []byte(vectorNonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")}},
		{"auth.json", "scram, the client's proof", 3, &AuthRequest{Data: []byte("c=biws," +
			vectorNonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")}},
		{"auth.json", "scram, the broker's signature", 3,
			&AuthResponse{Done: true, Principal: "user:user", BrokerVersion: "0.2.0",
				Data: []byte("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")}},
		{"alter_access.json", "alter access request", 4,
			&AlterAccessRequest{Changes: []AccessChange{
				{Op: AccessOpCreate, Principal: "role:billing"},
				{Op: AccessOpGrant, Principal: "role:billing",
					Grant: &AccessGrant{Right: RightConsume, Name: "orders.", Prefix: true}},
				{Op: AccessOpAssign, Principal: "cert:app", Role: "role:billing"}}}},
		{"alter_access.json", "a quota on transactional IDs", 5,
			&AlterAccessRequest{Changes: []AccessChange{{Op: AccessOpSetTransactionQuota, Principal: "user:app",
				Quota: &AccessQuota{TransactionalIDs: 1600}}}}},
		{"describe_access.json", "describe access request for the next ACLs", 5,
			&DescribeAccessRequest{After: "~", WithACLs: true, AfterACL: &AccessACL{Principal: "User:*", Host: "*",
				Resource: ACLResourceTopic, Name: "orders.", Prefix: true, Operation: ACLOperationRead}}},
		{"describe_access.json", "describe access response with ACLs", 5,
			&DescribeAccessResponse{Caller: "cert:app", CallerSubject: "CN=app", OnlyOwnACLs: true,
				ACLs: []AccessACL{{Principal: "User:CN=app", Host: "192.0.2.1", Resource: ACLResourceGroup,
					Name: "billing", Operation: ACLOperationAll, Deny: true}}}},
		{"alter_access.json", "alter access response", 4, &AlterAccessResponse{}},
		{"describe_access.json", "describe access request", 5, &DescribeAccessRequest{}},
		{"describe_access.json", "describe access response", 5,
			&DescribeAccessResponse{Caller: "user:app", Principals: []AccessPrincipal{{
				Name: "user:app", Roles: []string{"role:viewer"},
				Secrets: []AccessSecret{{Salt: vectorOther[:], CreatedMs: vectorTime}},
				Grants: []AccessGrant{{Right: RightProduce, Name: "orders", GrantedBy: "user:ops",
					GrantedMs: vectorTime}},
				Quota: AccessQuota{ProduceBytes: 1 << 20}}}}},
		{"hello.json", "hello response", 1,
			&HelloResponse{Magic: Magic, ClusterID: "c1", NodeID: 1, BrokerVersion: "0.1.0",
				Commands: []CommandRange{{CommandHello, 1, 1}, {CommandProduce, 1, 1}},
				Features: []string{"push"},
				Limits: Limits{FrameBytesMax: 1 << 21, BatchBytesMax: 1 << 20,
					BatchRecordsMax: 100_000,
					FetchBytesMax:   1 << 26,
					FetchRecordsMax: 1_000_000, FetchWaitMsMax: 60_000,
					ProducerBatchesInFlightMax: 5,
					SubscriptionsMax:           16,
					SubscriptionPartitionsMax:  10_000},
				KeepaliveMs: 30_000, WindowBytes: 1 << 24, WindowRequests: 1024}},
		{"ping.json", "ping request", 2, &PingRequest{Opaque: 0x0102030405060708}},
		{"ping.json", "ping response", 2, &PingResponse{Opaque: 0x0102030405060708}},
		{"ping.json", "ping request of the broker", ServerIDBit | 1,
			&PingRequest{Opaque: 1<<64 - 1}},
		{"credit.json", "credit request", 3, &CreditRequest{Subscription: 12, Bytes: 1 << 20}},
		{"credit.json", "credit push", ServerIDBit | 2,
			&CreditPush{WindowBytes: 1 << 23, WindowRequests: 512}},
		{"metadata.json", "metadata request for all", 4, &MetadataRequest{}},
		{"metadata.json", "metadata request by name", 4,
			&MetadataRequest{Selection: TopicSelectionNames, Names: []string{"orders", "zażółć"}}},
		{"metadata.json", "metadata request by id", 4,
			&MetadataRequest{Selection: TopicSelectionIDs,
				IDs:    [][16]byte{vectorTopic, vectorOther},
				Cursor: []byte{1, 2, 3}, PageTopicsMax: 100}},
		{"metadata.json", "metadata response", 4,
			&MetadataResponse{MetadataEpoch: 9, ClusterID: "c1",
				Brokers: []MetadataBroker{{NodeID: 1, Host: "127.0.0.1", Port: 9090},
					{NodeID: 2, Host: "::1", Port: 9090}},
				Topics: []MetadataTopic{
					{Name: "orders", TopicID: vectorTopic,
						Partitions: []MetadataPartition{{1, 3, []uint32{1, 2}},
							{0, -1, []uint32{2}}}},
					{Error: Error{Code: CodeUnknownTopic, Text: `topic "nope" does not exist`},
						Name: "nope"},
				}, Cursor: []byte("nope")}},
		{"create_topic.json", "create topic request", 5,
			&CreateTopicRequest{Name: "orders", Partitions: 12, Replicas: 1,
				Configs: []TopicConfig{{TopicConfigDurability, "sync"},
					{TopicConfigRetentionMs, "7d"}},
				TimeoutMs: 10_000}},
		{"create_topic.json", "create topic request with defaults", 5,
			&CreateTopicRequest{Name: "orders", ValidateOnly: true}},
		{"create_topic.json", "create topic response", 5,
			&CreateTopicResponse{TopicID: vectorTopic, Partitions: 12, Replicas: 1}},
		{"delete_topic.json", "delete topic request by name", 6,
			&DeleteTopicRequest{Name: "orders", TimeoutMs: 10_000}},
		{"delete_topic.json", "delete topic request by id", 6,
			&DeleteTopicRequest{TopicID: vectorTopic}},
		{"delete_topic.json", "delete topic response", 6,
			&DeleteTopicResponse{TopicID: vectorTopic}},
		{"init_transaction.json", "init transaction request", 90,
			&InitTransactionRequest{Name: "5f2c9a", TimeoutMs: 10_000}},
		{"init_transaction.json", "init transaction response", 90,
			&InitTransactionResponse{ProducerID: vectorTransaction.ProducerID}},
		{"end_transaction.json", "end transaction request", 91,
			&EndTransactionRequest{Transaction: vectorTransaction, Commit: true}},
		{"end_transaction.json", "end transaction response", 91,
			&EndTransactionResponse{ProducerID: vectorTransaction.ProducerID, ProducerEpoch: 8}},
		{"describe_transactions.json", "describe transactions request", 92,
			&DescribeTransactionsRequest{Partition: 3, After: "billing-0", OpenOnly: true, PageMax: 100}},
		{"describe_transactions.json", "describe transactions request with a watch", 92,
			&DescribeTransactionsRequest{Partition: 3, Watch: &ProducerWatch{ProducerID: vectorTransaction.ProducerID,
				ProducerEpoch: 7, Token: 42, Finish: true}}},
		{"describe_transactions.json", "describe transactions response", 92,
			&DescribeTransactionsResponse{More: true, Transactions: []TransactionInfo{{
				TransactionalID: "billing-1", State: TransactionStateOpen,
				ProducerID: vectorTransaction.ProducerID, ProducerEpoch: 7,
				Client: "billing at 192.0.2.1:4000", TimeoutMs: 60_000, AgeMs: 1500, PartitionCount: 1,
				Partitions: []TransactionPartition{
					{Topic: "invoices", Partition: 2, FirstOffset: 90, Jobs: true}}}}}},
		{"abort_transaction.json", "abort transaction request", 93,
			&AbortTransactionRequest{TransactionalID: "billing-1",
				ProducerID: vectorTransaction.ProducerID, ProducerEpoch: 7}},
		{"abort_transaction.json", "abort transaction response", 93, &AbortTransactionResponse{}},
		{"alter_queue.json", "alter queue request", 88, &AlterQueueRequest{Group: "senders",
			Set: []TopicConfig{{Key: "order", Value: "key"}}, Unset: []string{"paused"},
			ValidateOnly: true, TimeoutMs: 5000}},
		{"alter_queue.json", "alter queue response", 88, &AlterQueueResponse{}},
		{"describe_queue_config.json", "describe queue config request", 89,
			&DescribeQueueConfigRequest{Group: "senders"}},
		{"describe_queue_config.json", "describe queue config response", 89,
			&DescribeQueueConfigResponse{Groups: []string{"senders"}, Configs: []QueueConfigEntry{
				{Key: "max.rate", Value: "100", Changed: true, Doc: "Deliveries a second."}}}},
		{"describe_queue.json", "describe queue response with a hold", 33,
			&DescribeQueueResponse{Items: []QueuePartition{{TopicID: vectorTopic,
				Hold: QueueHoldBreaker, KeyWaiting: 7}}}},
		{"alter_topic.json", "alter topic request", 7, &AlterTopicRequest{Name: "orders",
			Set:   []TopicConfig{{TopicConfigRetentionBytes, "1GB"}},
			Unset: []string{TopicConfigFlushMs}, TimeoutMs: 10_000}},
		{"alter_topic.json", "alter topic request with partitions", 7,
			&AlterTopicRequest{TopicID: vectorTopic, ValidateOnly: true, Partitions: 24}},
		{"alter_topic.json", "alter topic response", 7,
			&AlterTopicResponse{TopicID: vectorTopic, Partitions: 24}},
		{"describe_topic.json", "describe topic request", 8, &DescribeTopicRequest{Name: "orders"}},
		{"describe_topic.json", "describe topic response", 8,
			&DescribeTopicResponse{TopicID: vectorTopic, Name: "orders", Replicas: 1,
				Partitions: []PartitionDescription{
					{Leader: 1, LeaderEpoch: 3, Replicas: []uint32{1}, LogStartOffset: 10,
						HighWatermark: 90, LogEndOffset: 100, SizeBytes: 1 << 33},
					{Error: Error{Code: CodeNotLeader, Text: "node 1 does not lead it",
						Leader: &LeaderHint{2, 4, "10.0.0.2:9090"}},
						Leader: 2, LeaderEpoch: 4, Replicas: []uint32{2}, LogStartOffset: -1,
						HighWatermark: -1, LogEndOffset: -1},
				},
				Configs: []TopicConfigEntry{{TopicConfigDurability, "sync", ConfigSourceTopic,
					"When a batch is acknowledged."}}}},
		{"describe_topic.json", "describe topic response with damage", 8,
			&DescribeTopicResponse{TopicID: vectorTopic, Name: "orders", Replicas: 1,
				Partitions: []PartitionDescription{{Leader: 1, LeaderEpoch: 3,
					Replicas:       []uint32{1},
					LogStartOffset: 10, HighWatermark: 90, LogEndOffset: 100,
					SizeBytes: 1 << 20, Storage: &PartitionStorage{VerifiedMs: vectorTime,
						Verifying: true, SealedBytes: 1 << 19, DamagesTotal: 1,
						Damages: []StoredDamage{{Range: DamagedRange{BaseOffset: 20,
							NextOffset: 25},
							FoundMs: vectorTime + 5, File: "topics/t/0/0.log",
							Text: "checksum mismatch"}}}}},
			}},
		{"describe_topic.json", "describe topic response with a shard", 8,
			&DescribeTopicResponse{TopicID: vectorTopic, Name: "orders", Replicas: 1,
				Partitions: []PartitionDescription{{Leader: 1, LeaderEpoch: 3, Replicas: []uint32{1},
					Shard: &PartitionShard{Number: 5, PartitionLoadPermille: 420}}}}},
		{"describe_broker.json", "describe broker request", 70,
			&DescribeBrokerRequest{Report: "connections", Query: []byte(`{"limit":1}`)}},
		{"describe_broker.json", "describe broker response", 70,
			&DescribeBrokerResponse{Document: []byte(`{"items":[],"total":0}`)}},
		{"close_connection.json", "close connection request", 71,
			&CloseConnectionRequest{Connection: "1.0.7.1"}},
		{"close_connection.json", "close connection response", 71,
			&CloseConnectionResponse{Closed: true}},
		{"acknowledge_alert.json", "acknowledge alert request", 72,
			&AcknowledgeAlertRequest{Alert: "JobsDeleted", Subject: "mailer"}},
		{"acknowledge_alert.json", "acknowledge alert response", 72,
			&AcknowledgeAlertResponse{Cleared: true}},
		{"apply_changes.json", "apply changes request", 65,
			&ApplyChangesRequest{MetadataEpoch: 41, TimeoutMs: 30000, Items: []ChangeItem{
				{Op: ChangeOpCreateTopic, Name: "orders", Partitions: 8, Replicas: 3, Set: []TopicConfig{{Key: "retention.ms", Value: "30d"}}},
				{Op: ChangeOpAlterQueue, Group: "billing", Unset: []string{"order"}, AllowDataLoss: true},
				{Op: ChangeOpAlterAccess, Access: &AccessChange{Op: AccessOpAssign, Principal: "user:shop", Role: "role:billing"}},
				{Op: ChangeOpCheckStartGroup, Name: "orders", Group: "billing"}}}},
		{"apply_changes.json", "apply changes response", 65,
			&ApplyChangesResponse{MetadataEpoch: 41, Problems: []ChangeProblem{
				{Item: WholeResult, Error: Error{Code: CodeInvalidRequest, Text: "no administrator would remain"}},
				{Item: 0, Error: Error{Code: CodeTopicExists, Text: "the topic exists"}}}}},
		{"balance_shards.json", "balance shards request", 73,
			&BalanceShardsRequest{Action: BalancingActionReset, ValidateOnly: true}},
		{"balance_shards.json", "balance shards response", 73,
			&BalanceShardsResponse{Enabled: true, Configured: true, Displaced: 3}},
		{"cancel_scheduled.json", "cancel scheduled request", 80, &CancelScheduledRequest{
			TopicID: vectorTopic, TimeoutMs: 5000, Matches: []ScheduledMatch{
				{Value: []byte("cart-7")}, {ByID: true, Value: []byte("reminder-9")}}}},
		{"cancel_scheduled.json", "cancel scheduled response", 80, &CancelScheduledResponse{}},
		{"cancel_scheduled.json", "early delivery request", 80, &CancelScheduledRequest{TopicID: vectorTopic,
			Deliver: &EarlyDelivery{Message: ScheduledMatch{Value: []byte("cart-7")}, DueMs: 1_700_000_000_000}}},
		{"cancel_scheduled.json", "early delivery response", 80, &CancelScheduledResponse{Delivered: true}},
		{"cancel_scheduled.json", "cancel one request", 80, &CancelScheduledRequest{TopicID: vectorTopic,
			One: &EarlyDelivery{Message: ScheduledMatch{Value: []byte("cart-7")}, DueMs: 1_700_000_000_000}}},
		{"cancel_scheduled.json", "cancel one response", 80, &CancelScheduledResponse{Canceled: true}},
		{"settle.json", "settle request with a fencing token", 29, &SettleRequest{Group: "mailer", MemberID: "m",
			TopicID: vectorTopic, Ranges: []SettledRange{{BaseOffset: 17, NextOffset: 18, Attempt: 1,
				Outcome: SettlementExtend, FencingToken: 5}}}},
		{"describe_scheduled.json", "describe scheduled request", 81,
			&DescribeScheduledRequest{TopicID: vectorTopic, MessagesMax: 1, Cursor: []byte{1, 2}}},
		{"find_job.json", "find job request", 38, &FindJobRequest{Group: "mailer", TopicID: vectorTopic,
			Partition: 2, Offset: 17, ID: []byte("invoice-17"), Cursor: []byte{1, 2}, LeaseOnly: true}},
		{"find_job.json", "find job response", 38, &FindJobResponse{NextTopic: "emails.dead",
			NextPartition: 1, Cursor: []byte{3, 4}, Job: JobStatus{State: JobStateDead, Partition: 2,
				Offset: 17, Attempts: 3, MemberID: "m", UntilMs: -1, Reason: "nacked: no address",
				Stack: "main.send", DeadLetterTopic: "emails.dead", DeadLetterPartition: 1,
				DeadLetterOffset: 5}}},
		{"describe_scheduled.json", "describe scheduled response", 81, &DescribeScheduledResponse{
			Waiting: 2, WaitingBytes: 130, CancelsPending: 1, NextDueMs: 1_800_000_000_000,
			Messages: []ScheduledMessage{vectorSchedule.Message}, Cursor: []byte{3, 4},
			Schedules: []RecurringSchedule{vectorSchedule}}},
		{"describe_scheduled.json", "describe scheduled response with tags", 81,
			&DescribeScheduledResponse{Waiting: 2, NextDueMs: 1_800_000_000_000,
				Messages: []ScheduledMessage{vectorSchedule.Message}, Cursor: []byte{3, 4},
				Schedules: []RecurringSchedule{vectorSchedule},
				InTransit: &ScheduledTransit{FromMs: 1_799_999_999_000, ToMs: 1_799_999_999_500},
				Nulls: &ScheduledNulls{EmptyKeys: []uint32{0}, NullValues: []uint32{1},
					NullHeaders: []uint32{2, 3}}}},
		{"alter_schedule.json", "alter schedule request", 82,
			&AlterScheduleRequest{TopicID: vectorTopic, Schedule: vectorSchedule, TimeoutMs: 5000}},
		{"alter_schedule.json", "alter schedule response", 82,
			&AlterScheduleResponse{Existed: true, NextDueMs: 1_800_000_000_000}},
		{"verify_topic.json", "verify topic request", 18, &VerifyTopicRequest{Name: "orders"}},
		{"verify_topic.json", "verify topic request by id", 18,
			&VerifyTopicRequest{TopicID: vectorTopic}},
		{"verify_topic.json", "verify topic response", 18,
			&VerifyTopicResponse{TopicID: vectorTopic, Name: "orders",
				Partitions: []VerifyPartition{
					{SealedBytes: 1 << 33},
					{Error: Error{Code: CodePartitionUnavailable, Text: "it cannot be opened"}},
				}}},
		{"describe_remote.json", "describe remote request", 19, &DescribeRemoteRequest{AfterTopic: "invoices"}},
		{"describe_remote.json", "describe remote response", 19,
			&DescribeRemoteResponse{NextTopic: "orders", Topics: []RemoteTopic{
				{Name: "orders", Enabled: true, PartitionCount: 3, Partitions: []RemotePartition{
					{LeaderEpoch: 4, Mode: "active", BucketUsable: true, Uploading: true, LogStartOffset: 10,
						LocalStartOffset: 700, RemoteEndOffset: 900, LogEndOffset: 1000, LocalBytes: 1 << 20,
						RemoteBytes: 1 << 33, TotalBytes: 1<<33 + 4096, Index: 321, RestorePointIndex: 300,
						RestorePointMs: 1_800_000_000_000, RestorePointIntervalMs: 300_000, UnprotectedMs: 12_000,
						BlockingTransaction: "billing-1", FencedBy: "a/point/1", Verifying: true,
						VerifiedMs: 1_799_000_000_000, VerifyError: "timed out", MissingObjects: 2,
						MissingKey: "a/data/1", LastError: "denied", Inherited: []string{"b/partitions/7/"}},
					{Partition: 2, Error: Error{Code: CodePartitionUnavailable, Text: "it cannot be opened"}},
				}}}}},
		{"alter_remote.json", "alter remote request", 20,
			&AlterRemoteRequest{Action: RemoteActionResume, Topic: "orders"}},
		{"alter_remote.json", "alter remote response", 20,
			&AlterRemoteResponse{Topics: []RemoteTopic{{Name: "orders", Enabled: true, PartitionCount: 1}}}},
		{"describe_cluster.json", "describe cluster request", 40,
			&DescribeClusterRequest{Moves: true}},
		{"describe_cluster.json", "describe cluster response", 40,
			&DescribeClusterResponse{MetadataEpoch: 77, Controller: 2, Level: 2, Balancing: true,
				Nodes: []ClusterNode{{NodeID: 2, State: NodeStateDraining, Heard: true, Voter: true,
					LevelMax: 3, Leaders: 4, Replicas: 12}},
				Moves: []PartitionMove{{Topic: "orders", Partition: 5, Leader: 2, NextLeader: 3,
					Replicas: []uint32{1, 2, 3}, NextReplicas: []uint32{1, 2, 3}}}}},
		{"describe_replicas.json", "describe replicas request", 41,
			&DescribeReplicasRequest{AfterTopic: "audit"}},
		{"describe_replicas.json", "describe replicas response", 41,
			&DescribeReplicasResponse{More: true,
				Topics: []TopicReplicas{{Name: "orders", Factor: 2,
					Partitions: []PartitionReplicas{{Served: true, LeaderEpoch: 4,
						Replicas: []uint32{1, 2}, SizeBytes: 1 << 33,
						Followers: []FollowerLag{{NodeID: 2,
							Voter: true, InSync: true, LagRecords: 7, LagBytes: 1792,
							LagMs: 3}}}}}}}},
		{"alter_cluster.json", "alter cluster request", 42,
			&AlterClusterRequest{Action: ClusterActionMoveReplicas, Topic: "orders", Partition: 5,
				Replicas: []uint32{1, 2, 4}, ValidateOnly: true, TimeoutMs: 5000}},
		{"alter_cluster.json", "alter cluster response", 42,
			&AlterClusterResponse{Moves: []PartitionMove{{Topic: "orders", Partition: 5, Leader: 2,
				Replicas: []uint32{1, 2, 3}, NextReplicas: []uint32{1, 2, 4}}}}},
		{"alter_cluster.json", "alter cluster response with a blocked move", 42,
			&AlterClusterResponse{Blocked: []BlockedMove{{Topic: "orders", Partition: 5, Reason: "no room"}}}},
		{"describe_cluster.json", "describe cluster response with maintenance", 40,
			&DescribeClusterResponse{Nodes: []ClusterNode{{NodeID: 2, Maintenance: true, MissingListener: "kafka"}},
				Blocked: []BlockedMove{{Topic: "orders", Partition: 5, Reason: "no room"}}}},
		{"describe_cluster.json", "describe cluster response with a slow node", 40,
			&DescribeClusterResponse{Nodes: []ClusterNode{{NodeID: 2, Slow: true}}}},
		{"alter_cluster.json", "alter cluster request with racks", 42,
			&AlterClusterRequest{Action: ClusterActionPreferRacks, LeaderRacks: "east,west"}},
		{"describe_cluster.json", "describe cluster response with racks", 40,
			&DescribeClusterResponse{LeaderRacks: "east,west"}},
		{"describe_replicas.json", "describe replicas response with racks and a pin", 41,
			&DescribeReplicasResponse{Topics: []TopicReplicas{{Name: "orders", Factor: 2, LeaderRacks: "east",
				Partitions: []PartitionReplicas{{Replicas: []uint32{1, 2}, Pin: &PartitionPin{Nodes: []uint32{2, 1}}}}}}}},
		{"metadata.json", "metadata response with a rack", 43,
			&MetadataResponse{MetadataEpoch: 77, ClusterID: "c1",
				Brokers: []MetadataBroker{{NodeID: 2, Host: "mq-2", Port: 9090, Rack: "west"}}}},
		{"metadata.json", "metadata response with a failure timeout", 44,
			&MetadataResponse{MetadataEpoch: 78, ClusterID: "c1", FailureTimeoutMs: 300,
				Brokers: []MetadataBroker{{NodeID: 2, Host: "mq-2", Port: 9090}}}},
		{"metadata.json", "metadata request that watches", 45,
			&MetadataRequest{Selection: TopicSelectionIDs, WatchEpoch: 78}},
		{"metadata.json", "metadata response with a silent node", 45,
			&MetadataResponse{MetadataEpoch: 79, ClusterID: "c1", SilentNodes: []uint32{3},
				Brokers: []MetadataBroker{{NodeID: 2, Host: "mq-2", Port: 9090}}}},
		{"metadata.json", "metadata response with the same leaders", 45,
			&MetadataResponse{MetadataEpoch: 80, ClusterID: "c1", SameLeaders: true,
				Brokers: []MetadataBroker{{NodeID: 2, Host: "mq-2", Port: 9090}}}},
		{"join_group.json", "join group request", 19,
			&JoinGroupRequest{Group: "billing", MemberID: "m-1", InstanceID: "host-7",
				ClientName:       "worker 7",
				SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 60_000,
				Topics: []string{"orders", "zażółć"}}},
		{"join_group.json", "join group request with a pattern", 19,
			&JoinGroupRequest{Group: "billing", Kind: GroupKindQueue, MemberID: "m-2",
				SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 60_000, Pattern: "orders-.*"}},
		{"join_group.json", "join group response", 19,
			&JoinGroupResponse{MemberEpoch: 7, GroupEpoch: 9, Assignment: vectorAssignment()}},
		{"heartbeat.json", "heartbeat request", 20,
			&HeartbeatRequest{Group: "billing", MemberID: "m-1", InstanceID: "host-7",
				MemberEpoch: 7, Applied: -1, WaitMs: 10_000}},
		{"heartbeat.json", "heartbeat response without a change", 20,
			&HeartbeatResponse{GroupEpoch: 9}},
		{"heartbeat.json", "heartbeat response with an assignment", 20,
			&HeartbeatResponse{GroupEpoch: 10,
				Assignment: &[]GroupAssignment{vectorAssignment()}[0]}},
		{"leave_group.json", "leave group request", 21,
			&LeaveGroupRequest{Group: "billing", MemberID: "m-1", InstanceID: "host-7",
				MemberEpoch: 7, Returning: true}},
		{"leave_group.json", "leave group response", 21, &LeaveGroupResponse{GroupEpoch: 11}},
		{"commit_offset.json", "commit offset request", 22,
			&CommitOffsetRequest{Group: "billing", Items: []CommitOffsetItem{
				{TopicID: vectorTopic, Partition: 3, OwnerEpoch: 9, Offset: 1 << 40, LastEpoch: 2,
					Metadata: "so far"},
				{TopicID: vectorOther, OwnerEpoch: 10, LastEpoch: -1}}}},
		{"commit_offset.json", "commit offset request of a seek", 22,
			&CommitOffsetRequest{Group: "billing", Seek: true, Items: []CommitOffsetItem{
				{TopicID: vectorTopic, Partition: 3, OwnerEpoch: 12, Offset: 5, LastEpoch: -1}}}},
		{"commit_offset.json", "commit offset response", 22,
			&CommitOffsetResponse{Items: []CommitOffsetResult{
				{Committed: 1 << 40}, {Error: Error{Code: CodeStaleEpoch,
					Text: "epoch 12 has taken over"}, Committed: -1}}}},
		{"fetch_offsets.json", "fetch offsets request", 23,
			&FetchOffsetsRequest{Group: "billing", Items: []FetchOffsetsItem{
				{TopicID: vectorTopic, Partition: 3, OwnerEpoch: 9},
				{TopicID: vectorOther, OwnerEpoch: -1}}}},
		{"fetch_offsets.json", "fetch offsets request for all", 23,
			&FetchOffsetsRequest{Group: "billing", All: true}},
		{"fetch_offsets.json", "fetch offsets response", 23,
			&FetchOffsetsResponse{Items: []FetchOffsetsResult{
				{TopicID: vectorTopic, Partition: 3, Committed: 90, LastEpoch: 2,
					Metadata:    "so far",
					CommittedMs: vectorTime, OwnerEpoch: 9, LogStartOffset: 10, HighWatermark: 100},
				{TopicID: vectorOther, Error: Error{Code: CodeOffsetOutOfRange,
					Text: "offset 5 is gone", Offsets: &OffsetRange{Earliest: 10, Latest: 100}},
					Committed: 5, LastEpoch: -1, CommittedMs: vectorTime, OwnerEpoch: 9,
					LogStartOffset: -1, HighWatermark: -1}}}},
		{"fence_group.json", "fence group request", 24,
			&FenceGroupRequest{Group: "billing", Force: true}},
		{"fence_group.json", "fence group response", 24, &FenceGroupResponse{Epoch: 12}},
		{"list_groups.json", "list groups request", 25,
			&ListGroupsRequest{Cursor: []byte{1, 2}, PageGroupsMax: 100}},
		{"list_groups.json", "list groups response", 25, &ListGroupsResponse{Groups: []ListedGroup{
			{Group: "billing", Kind: GroupKindStream, State: GroupStateSettled, Epoch: 12,
				Members: 2}}, Cursor: []byte{1, 3}}},
		{"list_groups.json", "list groups response with coverage", 25, &ListGroupsResponse{Coverage: vectorCoverage}},
		{"fetch_offsets.json", "fetch offsets response with coverage", 24, &FetchOffsetsResponse{Coverage: vectorCoverage}},
		{"fetch_offsets.json", "fetch offsets response with gaps", 24,
			&FetchOffsetsResponse{Items: []FetchOffsetsResult{{TopicID: vectorTopic, HighWatermark: 100, GapOffsets: 40}}}},
		{"fetch_offsets.json", "fetch offsets response with a negative commit", 24,
			&FetchOffsetsResponse{Items: []FetchOffsetsResult{{TopicID: vectorTopic, Committed: -1, NegativeCommit: -2}}}},
		{"describe_queue.json", "describe queue response with coverage", 33, &DescribeQueueResponse{Coverage: vectorCoverage}},
		{"describe_queue.json", "describe queue response with ready jobs", 33,
			&DescribeQueueResponse{Items: []QueuePartition{{TopicID: vectorTopic, Available: 80, Ready: 1_000_080}}}},
		{"describe_dead_letters.json", "describe dead letters request", 50,
			&DescribeDeadLettersRequest{TopicID: vectorTopic, Partition: 3, FromOffset: 7}},
		{"describe_dead_letters.json", "describe dead letters response", 50,
			&DescribeDeadLettersResponse{LogStartOffset: 5, HighWatermark: 20, Waiting: 12, Replayed: 2, Discarded: 1,
				Ranges: vectorDeadLetters, More: true, CanMark: true,
				ReplayGroups: []ReplayGroup{{Group: "dlq-replay.orders.dead.0123456789abcdef", Committed: 6}}}},
		{"mark_dead_letters.json", "mark dead letters request", 51,
			&MarkDeadLettersRequest{TopicID: vectorTopic, Partition: 3, Ranges: vectorDeadLetters, Again: true,
				Transaction: &TransactionRef{Name: "n", ProducerID: 9, ProducerEpoch: 1}}},
		{"mark_dead_letters.json", "mark dead letters response", 51, &MarkDeadLettersResponse{Marked: vectorDeadLetters}},
		{"export_jobs.json", "export jobs request", 84,
			&ExportJobsRequest{Group: "mailer", TopicID: vectorTopic, Partition: 3, Level: 1, FromOffset: 5}},
		{"export_jobs.json", "export jobs response", 84,
			&ExportJobsResponse{Identity: 9, OwnerEpoch: 2, Layout: vectorLayout, Ranges: vectorJobs, NextOffset: 20, More: true}},
		{"import_jobs.json", "import jobs request", 85,
			&ImportJobsRequest{Group: "mailer", TopicID: vectorTopic, Partition: 3, OwnerEpoch: 2, Layout: vectorLayout, Ranges: vectorJobs}},
		{"export_jobs.json", "export archived jobs request", 84, &ExportJobsRequest{Group: "mailer", TopicID: vectorTopic, Archive: true}},
		{"export_jobs.json", "export archived jobs response", 84, &ExportJobsResponse{ArchivedJobs: 3, Archived: []byte{1, 2},
			Layout: JobLayout{Levels: []int64{0}, Filters: []JobFilter{{Text: "key=a", FromOffset: 2, UntilOffset: 9}}}}},
		{"import_jobs.json", "import archived jobs request", 85, &ImportJobsRequest{Group: "mailer", TopicID: vectorTopic, Layout: vectorLayout,
			Archived: &ArchivedBatch{JobsBefore: 3, BatchBytes: 9, BatchChecksum: 7, PieceStart: 4, Piece: []byte{1, 2}}}},
		{"import_jobs.json", "import jobs response", 85, &ImportJobsResponse{Imported: 2}},
		{"export_scheduled.json", "export scheduled request", 86,
			&ExportScheduledRequest{TopicID: vectorTopic, Selection: vectorSelection, PositionsOnly: true}},
		{"export_scheduled.json", "export scheduled response", 86,
			&ExportScheduledResponse{Block: []byte{1, 2}, Positions: []ScheduledPosition{vectorPosition}, More: true,
				Last: vectorPosition, EndOffset: 20, CancelVersion: 4, Released: []ScheduledMark{{BelowOffset: 9, UpTo: vectorPosition}},
				Schedules: []RecurringSchedule{{Name: "report", Cron: "@daily"}}, TransitFrom: 18, TransitEnd: 21, Copy: vectorSelection}},
		{"import_scheduled.json", "import scheduled request", 87,
			&ImportScheduledRequest{TopicID: vectorTopic, SourceID: vectorTopic, Canceled: []ScheduledPosition{vectorPosition},
				Released: []ScheduledMark{{BelowOffset: 9, UpTo: vectorPosition}}, Schedules: []RecurringSchedule{{Name: "report", Cron: "@daily"}},
				Page: &ScheduledPage{Selection: vectorSelection, More: true, Last: vectorPosition, BlockBytes: 9, BlockChecksum: 7,
					PieceStart: 4, Piece: []byte{1, 2}}}},
		{"import_scheduled.json", "import scheduled response", 87, &ImportScheduledResponse{}},
		{"describe_group.json", "describe group request", 26,
			&DescribeGroupRequest{Group: "billing"}},
		{"describe_group.json", "describe group request with topics to check", 26,
			&DescribeGroupRequest{Group: "billing", CheckTopics: [][16]byte{{1}, {2}}}},
		{"describe_group.json", "describe group response with an unused topic", 26,
			&DescribeGroupResponse{Epoch: 12, EmptySinceMs: 1700000000000, UnusedTopics: [][16]byte{{2}}}},
		{"describe_group.json", "describe group response", 26,
			&DescribeGroupResponse{State: GroupStateMoving, Epoch: 12, EmptySinceMs: -1,
				Members: []GroupMember{
					{MemberID: "m-1", InstanceID: "host-7", ClientName: "worker 7",
						Host:        "127.0.0.1:50000",
						MemberEpoch: 7, SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 60_000,
						HeardMs: 150, Assignment: vectorAssignment(),
						Leaving: []AssignedTopic{{TopicID: vectorTopic, Name: "orders",
							Partitions: []AssignedPartition{{5, 8}}}}}}}},
		{"delete_group.json", "delete group request", 27, &DeleteGroupRequest{Group: "billing"}},
		{"delete_group.json", "delete group response", 27, &DeleteGroupResponse{Epoch: 12}},
		{"delete_offsets.json", "delete offsets request", 94, &DeleteOffsetsRequest{Group: "billing", TopicID: vectorTopic}},
		{"delete_offsets.json", "delete offsets response", 94, &DeleteOffsetsResponse{Partitions: 4}},
		{"export_jobs.json", "list archived jobs request", 84,
			&ExportJobsRequest{Group: "mailer", TopicID: vectorTopic, Archive: true, View: ArchiveViewEntries}},
		{"export_jobs.json", "list archived jobs response", 84, &ExportJobsResponse{Layout: vectorLayout, Ranges: vectorJobs,
			Entries: []ArchiveEntry{{Position: 2, Offset: 7}}, Spans: []ArchiveRange{{BasePosition: 2, NextPosition: 3}}}},
		{"lease.json", "lease request", 28, &LeaseRequest{Group: "mails", MemberID: "m-1",
			Add: []LeasePartition{{vectorTopic, 3, -1, 7, -1, 0},
				{vectorTopic, 4, 7, 7, 100, 0}},
			CreditRecords: 100, AckTimeoutMs: 30_000}},
		{"lease.json", "lease request with received offsets", 28, &LeaseRequest{Group: "mails", MemberID: "m-1",
			Add: []LeasePartition{{TopicID: vectorTopic, Partition: 3, LeaderEpoch: -1, OwnerEpoch: 7, StartOffset: -1,
				ReceivedEnd: 5_000_000_000}}}},
		{"lease.json", "lease request with more credit", 29,
			&LeaseRequest{Subscription: 28, CreditRecords: 50}},
		{"lease.json", "lease request that removes", 30,
			&LeaseRequest{Subscription: 28, Remove: []TopicPartition{{vectorTopic, 3}}}},
		{"lease.json", "lease request that closes", 31,
			&LeaseRequest{Subscription: 28, Close: true}},
		{"lease.json", "lease response", 28,
			&LeaseResponse{Subscription: 28, Errors: []PartitionError{
				{TopicID: vectorOther, Partition: 1,
					Error: Error{Code: CodeStaleEpoch, Text: "epoch 12 has taken over"}},
				{TopicID: vectorTopic, Partition: 3,
					Error: Error{Code: CodeOffsetOutOfRange, Text: "the group has not begun here",
						Offsets: &OffsetRange{10, 90}}}}}},
		{"leased.json", "leased push", 28,
			&LeasedPush{TopicID: vectorTopic, Partition: 3, LeaderEpoch: 2, TimeoutMs: 30_000,
				Leases:  []LeasedRange{{BaseOffset: 7, NextOffset: 8, Attempt: 2}},
				Batches: stored(vectorBatch(), 7, 2)}},
		{"leased.json", "leased push with an error", 28,
			&LeasedPush{TopicID: vectorTopic, Partition: 3, LeaderEpoch: 2,
				Error: &Error{Code: CodeStaleEpoch, Text: "epoch 12 has taken over"}}},
		{"settle.json", "settle request", 30,
			&SettleRequest{Group: "mails", MemberID: "m-1", TopicID: vectorTopic, Partition: 3,
				Ranges: []SettledRange{
					{BaseOffset: 7, NextOffset: 8, Attempt: 2, Outcome: SettlementAck},
					{BaseOffset: 9, NextOffset: 12, Attempt: 1, Outcome: SettlementNack,
						DelayMs: 5_000,
						Reason:  "no route"},
					{BaseOffset: 12, NextOffset: 13, Attempt: 1, Outcome: SettlementExtend},
					{BaseOffset: 13, NextOffset: 14, Attempt: 1, Outcome: SettlementReject,
						Reason: "no such user"},
					{BaseOffset: 14, NextOffset: 20, Attempt: 1, Outcome: SettlementRelease}}}},
		{"settle.json", "settle request that discards", 31,
			&SettleRequest{Group: "mails", TopicID: vectorTopic, Partition: 3,
				Ranges: []SettledRange{
					{BaseOffset: 7, NextOffset: 20, Outcome: SettlementDiscard}}}},
		{"settle.json", "settle response", 30,
			&SettleResponse{Ranges: []SettledResult{{Settled: 1},
				{Error: Error{Code: CodeLeaseLost, Text: "offset 9 was acknowledged"},
					Settled: 2}}}},
		{"describe_queue.json", "describe queue request", 31,
			&DescribeQueueRequest{Group: "mails", Items: []TopicPartition{{vectorTopic, 3}}}},
		{"describe_queue.json", "describe queue response", 31,
			&DescribeQueueResponse{Items: []QueuePartition{{TopicID: vectorTopic, Partition: 3,
				LowOffset: 7, HighOffset: 20,
				HighWatermark: 100, Available: 80, Leased: 9, Delayed: 2, Dying: 1, Dead: 1,
				WindowRecords: 13, WindowRecordsMax: 20_000,
				Blockers: []QueueBlocker{{Offset: 7, Attempt: 2, State: QueueRecordStateLeased,
					MemberID: "m-1", UntilMs: vectorTime},
					{Offset: 8, Attempt: 5, State: QueueRecordStateDead, UntilMs: -1,
						Reason: "no such user"}}}}}},
		{"init_producer.json", "init producer request", 9, &InitProducerRequest{}},
		{"init_producer.json", "init producer response", 9,
			&InitProducerResponse{ProducerID: 4_000_000_001}},
		{"produce.json", "produce request", 10,
			&ProduceRequest{TopicID: vectorTopic, Partition: 3, LeaderEpoch: -1, Acks: AcksDurable,
				TimeoutMs: 30_000, Batch: produced}},
		{"produce.json", "produce request without acks", 11,
			&ProduceRequest{TopicID: vectorTopic, LeaderEpoch: 7, Acks: AcksNone, Batch: produced}},
		{"produce.json", "produce request in a transaction", 12,
			&ProduceRequest{TopicID: vectorTopic, LeaderEpoch: 7, Acks: AcksDurable,
				Transaction: &vectorTransaction, Batch: produced}},
		{"produce.json", "produce request of a replay", 13,
			&ProduceRequest{TopicID: vectorTopic, LeaderEpoch: 7, Acks: AcksDurable, Transaction: &vectorTransaction,
				Replay: &ReplayChecks{Force: true, KeysFrom: 5_000_000_000}, Batch: produced}},
		{"mirror.json", "mirror request", 19,
			&MirrorRequest{TopicID: vectorTopic, Partition: 3, TimeoutMs: 30_000,
				Batch: AppendEmptyBatch(nil, 5_000_000_000, 5_000_000_007, -1)}},
		{"mirror.json", "mirror response", 19, &MirrorResponse{Duplicate: true}},
		{"commit_offset.json", "commit offset request in a transaction", 22,
			&CommitOffsetRequest{Group: "billing", Transaction: &vectorTransaction,
				Items: []CommitOffsetItem{{TopicID: vectorTopic, OwnerEpoch: 9, Offset: 5, LastEpoch: 2}}}},
		{"commit_offset.json", "deferrable commit offset request", 22,
			&CommitOffsetRequest{Group: "billing", Deferrable: true,
				Items: []CommitOffsetItem{{TopicID: vectorTopic, OwnerEpoch: 9, Offset: 5, LastEpoch: 2}}}},
		{"commit_offset.json", "purging commit offset request", 22,
			&CommitOffsetRequest{Group: "billing", Seek: true, Purge: true,
				Items: []CommitOffsetItem{{TopicID: vectorTopic, OwnerEpoch: 9, Offset: 5, LastEpoch: -1}}}},
		{"settle.json", "deferrable settle request", 30,
			&SettleRequest{Group: "emails", MemberID: "m-1", TopicID: vectorTopic, Deferrable: true,
				Ranges: []SettledRange{{BaseOffset: 7, NextOffset: 8, Attempt: 1}}}},
		{"settle.json", "settle request in a transaction", 30,
			&SettleRequest{Group: "mails", MemberID: "m-1", TopicID: vectorTopic,
				Transaction: &vectorTransaction,
				Ranges:      []SettledRange{{BaseOffset: 7, NextOffset: 8, Attempt: 1}}}},
		{"list_offsets.json", "list offsets response with an open transaction", 16,
			&ListOffsetsResponse{Items: []ListOffsetsResult{
				{Offset: 90, TimestampMs: -1, LeaderEpoch: 7, ActualHighWatermark: 120}}}},
		{"produce.json", "produce response", 10,
			&ProduceResponse{BaseOffset: 1234, AppendTimeMs: -1, LogStartOffset: 10,
				Durability: DurabilitySync}},
		{"produce.json", "produce response of a duplicate", 10,
			&ProduceResponse{BaseOffset: 1 << 40, AppendTimeMs: vectorTime,
				Durability: DurabilityBatch, Duplicate: true}},
		{"produce.json", "produce response with known ids", 10,
			&ProduceResponse{BaseOffset: 1234, AppendTimeMs: -1, Durability: DurabilitySync,
				Dropped: &DroppedRecords{Duplicates: []DuplicateRecord{{0, 17}, {2, 1235}}}}},
		{"fetch.json", "fetch request", 12,
			&FetchRequest{TopicID: vectorTopic, Partition: 3, LeaderEpoch: 7, Offset: 1234,
				LastEpoch: 6,
				MinBytes:  1, MaxWaitMs: 500, MaxBytes: 1 << 20, MaxRecords: 10_000}},
		{"fetch.json", "fetch response", 12,
			&FetchResponse{LeaderEpoch: 7, HighWatermark: 1235, LogStartOffset: 10,
				LogEndOffset: 1236,
				Batches:      stored(vectorBatch(), 1234, 7)}},
		{"fetch.json", "fetch response with more to come", 12,
			&FetchResponse{LeaderEpoch: 7, HighWatermark: 1236, LogStartOffset: 10,
				LogEndOffset: 1236,
				More:         true, Batches: append(stored(vectorBatch(), 1234, 6),
					stored(vectorBatch(), 1235, 7)...)}},
		{"fetch.json", "fetch response without records", 12,
			&FetchResponse{LeaderEpoch: 7, HighWatermark: 10, LogStartOffset: 10,
				LogEndOffset: 10}},
		{"subscribe.json", "subscribe request", 13, &SubscribeRequest{Add: []SubscribePartition{
			{vectorTopic, 0, 7, 100, 6, 1}, {vectorTopic, 1, -1, 0, -1, 2}}, CreditBytes: 1 << 22}},
		{"subscribe.json", "subscribe request that seeks", 14,
			&SubscribeRequest{Subscription: 13,
				Add:    []SubscribePartition{{vectorTopic, 0, 7, 50, 5, 3}},
				Remove: []TopicPartition{{vectorTopic, 0}}}},
		{"subscribe.json", "subscribe request that closes", 15,
			&SubscribeRequest{Subscription: 13, Close: true}},
		{"subscribe.json", "subscribe response", 13,
			&SubscribeResponse{Subscription: 13, Errors: []PartitionError{{vectorTopic, 1,
				Error{Code: CodeOffsetOutOfRange, Text: "offset 0 is not held",
					Offsets: &OffsetRange{10, 90}}}}}},
		{"deliver.json", "deliver push", 13,
			&DeliverPush{TopicID: vectorTopic, Cookie: 1, LeaderEpoch: 7, HighWatermark: 101,
				LogStartOffset: 10,
				Batches:        stored(vectorBatch(), 100, 7)}},
		{"deliver.json", "deliver push with an error", 13,
			&DeliverPush{TopicID: vectorTopic, Partition: 1, Cookie: 2, LeaderEpoch: -1,
				HighWatermark: -1, LogStartOffset: -1,
				Error: &Error{Code: CodeNotLeader, Text: "leadership has moved",
					Leader: &LeaderHint{2, 8, "10.0.0.2:9090"}}}},
		{"list_offsets.json", "list offsets request", 16,
			&ListOffsetsRequest{Items: []ListOffsetsItem{
				{vectorTopic, 0, -1, OffsetKindEarliest, 0},
				{vectorTopic, 0, 7, OffsetKindLatest, 0},
				{vectorTopic, 1, 7, OffsetKindTimestamp, vectorTime},
				{vectorOther, 0, -1, OffsetKindMaxTimestamp, 0}}}},
		{"list_offsets.json", "list offsets response", 16,
			&ListOffsetsResponse{Items: []ListOffsetsResult{
				{Offset: 10, TimestampMs: -1, LeaderEpoch: 3},
				{Offset: 90, TimestampMs: -1, LeaderEpoch: 7},
				{Offset: -1, TimestampMs: -1, LeaderEpoch: -1},
				{Error: Error{Code: CodeUnknownTopic, Text: "no topic has this id"}, Offset: -1,
					TimestampMs: -1, LeaderEpoch: -1}}}},
		{"delete_records.json", "delete records request", 17,
			&DeleteRecordsRequest{TopicID: vectorTopic, Partition: 3, LeaderEpoch: 7,
				BeforeOffset: 500, TimeoutMs: 10_000}},
		{"delete_records.json", "delete records request up to the high watermark", 17,
			&DeleteRecordsRequest{TopicID: vectorTopic, LeaderEpoch: -1, BeforeOffset: -1}},
		{"delete_records.json", "delete records response", 17,
			&DeleteRecordsResponse{LogStartOffset: 500}},
		{"error.json", "error", 10, &Error{Code: CodeUnknownTopic, Text: "no topic has this id"}},
		{"error.json", "error about the connection", 0,
			&Error{Code: CodeFrameTooLarge, Text: "frame length 2147483647 is not allowed",
				Limit: 1 << 21}},
		{"error.json", "error with a wait", 10,
			&Error{Code: CodeOverloaded, Text: "memory is full", WaitMs: 250}},
		{"error.json", "error with invalid credentials", 10,
			&Error{Code: CodeUnauthenticated, Text: "wrong user name or password", CredentialsInvalid: true}},
		{"error.json", "error with a disabled principal", 10,
			&Error{Code: CodeUnauthenticated, Text: "wrong user name or password", PrincipalDisabled: true}},
		{"error.json", "error with a leader", 10,
			&Error{Code: CodeNotLeader, Text: "node 1 does not lead it",
				Leader: &LeaderHint{2, 8, "[2001:db8::1]:9090"}}},
		{"error.json", "error with a truncation", 12,
			&Error{Code: CodeLogTruncated, Text: "epoch 6 ends earlier here",
				Truncation: &Truncation{6, 1200}}},
		{"error.json", "error with offsets", 12,
			&Error{Code: CodeOffsetOutOfRange, Text: "offset 5 is not held",
				Offsets: &OffsetRange{10, 90}}},
		{"error.json", "error with a damaged range", 12,
			&Error{Code: CodeCorruptRecord, Text: "damaged", Damage: &DamagedRange{20, 30}}},
		{"error.json", "error with versions", 12,
			&Error{Code: CodeUnsupportedVersion, Text: "FETCH version 9 is not served",
				Versions: &VersionRange{1, 1}}},
	}
}

// batchCase makes one golden batch.
type batchCase struct {
	name, doc string
	codec     Codec
	records   []Record
	patch     func(Batch)
}

func (c batchCase) batch(t testing.TB) Batch {
	var b BatchBuilder
	b.Reset(c.codec)
	for i := range c.records {
		if err := b.Append(&c.records[i]); err != nil {
			t.Fatal(err)
		}
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if batch.Codec() != c.codec {
		t.Fatalf("%s: the records did not get smaller", c.name)
	}
	if c.patch != nil {
		c.patch(batch)
	}
	return batch
}

func batchCases() []batchCase {
	odd := []Record{
		{Timestamp: vectorTime, Value: []byte{},
			Headers: []Header{{[]byte("twice"), []byte("1")}, {[]byte("twice"), []byte("2")}}},
		{Timestamp: vectorTime + 5, Key: []byte{0xff, 0xfe, 0}, Value: []byte("\x80value")},
		{Timestamp: vectorTime - 7, Key: []byte{},
			Headers: []Header{{[]byte("null"), nil}, {[]byte{}, []byte{}},
				{[]byte("bytes"), []byte{0xc3, 0x28}}}},
		{Timestamp: vectorTime + 300_000, Key: []byte("key"),
			Value: bytes.Repeat([]byte("x"), 300)},
	}
	many := make([]Record, 40)
	for i := range many {
		many[i] = Record{Timestamp: vectorTime + int64(i)*3, Key: fmt.Appendf(nil, "key-%d", i%10),
			Value: bytes.Repeat(fmt.Appendf(nil, "value number %d of a batch that gets smaller ",
				i), 4)}
	}
	large := make([]byte, 70_000)
	for i := range large {
		large[i] = byte(i>>3 ^ i>>9)
	}
	cases := []batchCase{
		{name: "one record", doc: "One record with a key and a value, as a producer builds it.",
			records: []Record{{Timestamp: vectorTime, Key: []byte("key"), Value: []byte("hello")}}},
		{name: "odd records",
			doc:     "Null and empty keys and values, two headers of one name, null and empty header values, an empty header name, bytes that are not UTF-8, a time before the first one.",
			records: odd},
		{name: "stored", doc: "As a broker hands it out: with base offset and leader epoch.",
			records: odd[:1], patch: func(b Batch) { stored(b, 1<<40+7, 12) }},
		{name: "idempotent",
			doc:     "From an idempotent producer; the sequence of the second record wraps to 0.",
			records: odd[:2], patch: func(b Batch) { b.SetProducer(4_000_000_000, 7, 1<<31-1) }},
		{name: "append time", doc: "With the broker's time: every record has the max timestamp.",
			records: odd, patch: func(b Batch) {
				stored(b, 5,
					1).SetAppendTime(vectorTime + 1_000_000)
			}},
	}
	for _, codec := range allCodecs[1:] {
		cases = append(cases,
			batchCase{name: "compressed " + codec.String(),
				doc: "40 records compressed with " + codec.String() + ".", codec: codec,
				records: many},
			batchCase{name: "large " + codec.String(),
				doc: "One record of 70,000 bytes, several blocks in codecs that have them, compressed with " +
					codec.String() + ".", codec: codec,
				records: []Record{{Timestamp: vectorTime, Value: large}}})
	}
	return append(cases, batchCase{name: "compressed append time",
		doc: "Compressed, with the broker's time and an idempotent producer.", codec: CodecZstd,
		records: many,
		patch: func(b Batch) {
			b.SetProducer(1, 0, 0)
			stored(b, 99,
				2).SetAppendTime(vectorTime + 5)
		}})
}

// invalidCases makes payloads and batches that have to be refused.
func invalidCases(t testing.TB) []invalidVector {
	payload := func(name, message string, b []byte) invalidVector {
		return invalidVector{Name: name, Message: message, Bytes: hex.EncodeToString(b),
			Error: "MALFORMED_REQUEST"}
	}
	u := binary.AppendUvarint
	id := make([]byte, 8)
	cases := []invalidVector{
		payload("cut off", "ping_request", make([]byte, 8)),
		payload("a byte too many", "ping_request", make([]byte, 10)),
		payload("count of 2^31", "subscribe_request", u(id[:8:8], 1<<31)),
		payload("count of 2^63", "subscribe_request", u(id[:8:8], 1<<63)),
		payload("count larger than the bytes left", "subscribe_request",
			append(u(id[:8:8], 1000), make([]byte, 500)...)),
		payload("overlong count", "subscribe_request",
			append(id[:8:8], 0x80, 0x00, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)),
		payload("bool of 2", "subscribe_request",
			append(id[:8:8], 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0)),
		payload("length past the end", "hello_request", []byte{'P', 'M', 'Q', '1', 5, 'a'}),
		payload("text that is not UTF-8", "hello_request",
			[]byte{'P', 'M', 'Q', '1', 2, 0xc3, 0x28, 0, 0}),
		payload("tags that fall", "error_response", []byte{0, 1, 0, 2, 90, 0, 89, 0}),
		payload("a tag twice", "error_response", []byte{0, 1, 0, 2, 90, 0, 90, 0}),
		payload("a known tag with too few bytes", "error_response", []byte{0, 1, 0, 1, 0, 2, 1, 1}),
		payload("a known tag with too many bytes", "error_response",
			[]byte{0, 1, 0, 1, 0, 5, 0, 0, 0, 1, 1}),
	}
	for _, c := range badBatches(t) {
		cases = append(cases, invalidVector{Name: c.name, Bytes: hex.EncodeToString(c.b),
			Error: c.want.String()})
	}
	return cases
}

var vectorSchedule = RecurringSchedule{Name: "report", Cron: "0 9 * * MON-FRI",
	TimeZone: "Europe/Berlin", CatchUp: CatchUpAll,
	Message: ScheduledMessage{DueMs: 1_800_000_000_000, Partition: -1, Key: []byte("k"),
		Value: []byte("v"), Headers: []ScheduledHeader{{Key: []byte("h"), Value: []byte("1")}}}}

var vectorTransaction = TransactionRef{Name: "5f2c9a", ProducerID: 1<<52 | 5<<10 | 3, ProducerEpoch: 7}

var vectorCoverage = &Coverage{Topics: []CoveredTopic{{TopicID: vectorTopic, Partitions: []uint32{0, 3}}}}

var vectorDeadLetters = []DeadLetterRange{{BaseOffset: 7, NextOffset: 9, State: DeadLetterStateReplayed},
	{BaseOffset: 12, NextOffset: 13, State: DeadLetterStateDiscarded}}

var (
	vectorLayout = JobLayout{Levels: []int64{0, 4}}
	vectorJobs   = []JobRange{{Level: 1, BaseOffset: 5, NextOffset: 7, Attempts: 2, UntilMs: 1_700_000_000_000, Text: []byte("busy")},
		{Level: 1, BaseOffset: 9, NextOffset: 10, State: JobRangeStateDead, Attempts: 1, Reason: 4, Text: []byte("invalid")}}
	vectorPosition  = ScheduledPosition{DueMs: 1_700_000_000_000, Offset: 7}
	vectorSelection = ScheduledSelection{FromOffset: 5, BelowOffset: 20, After: vectorPosition}
)
