package main

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

func (a *actor) kafkaMetadata() {
	ask[*kmsg.ApiVersionsResponse](a, &kmsg.ApiVersionsRequest{})
	ask[*kmsg.MetadataResponse](a, &kmsg.MetadataRequest{Version: 9, Topics: each(a.topics, func(t topic) kmsg.MetadataRequestTopic {
		return kmsg.MetadataRequestTopic{Topic: &t.name}
	})})
	ask[*kmsg.FindCoordinatorResponse](a, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: a.group})
}

func (a *actor) kafkaProduce(batch proto.Batch, transaction *string) {
	r := ask[*kmsg.ProduceResponse](a, &kmsg.ProduceRequest{Version: 9, TransactionID: transaction, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: a.topics[0].name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
	a.require(r.Topics[0].Partitions[0].ErrorCode == 0, r)
}

// kafkaStartOffsets returns where a new consumer starts, by topic and partition.
func (a *actor) kafkaStartOffsets() [][]int64 {
	timestamp := int64(-1)
	if a.earliest {
		timestamp = -2
	}
	r := ask[*kmsg.ListOffsetsResponse](a, &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1,
		Topics: each(a.topics, func(t topic) kmsg.ListOffsetsRequestTopic {
			return kmsg.ListOffsetsRequestTopic{Topic: t.name, Partitions: eachNumber(t, func(n int32) kmsg.ListOffsetsRequestTopicPartition {
				return kmsg.ListOffsetsRequestTopicPartition{Partition: n, CurrentLeaderEpoch: -1, Timestamp: timestamp}
			})}
		})})
	return each(r.Topics, func(t kmsg.ListOffsetsResponseTopic) []int64 {
		return each(t.Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) int64 { return p.Offset })
	})
}

func (a *actor) fetchCommitted() {
	ask[*kmsg.OffsetFetchResponse](a, &kmsg.OffsetFetchRequest{Version: 7, Group: a.group,
		Topics: each(a.topics, func(t topic) kmsg.OffsetFetchRequestTopic {
			return kmsg.OffsetFetchRequestTopic{Topic: t.name, Partitions: eachNumber(t, func(n int32) int32 { return n })}
		})})
}

func kafkaProducer(a *actor) script {
	a.kafkaMetadata()
	id := ask[*kmsg.InitProducerIDResponse](a, &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1})
	sequence := int32(0)
	return script{step: func() {
		batch := a.batch(1)
		batch.SetProducer(id.ProducerID, id.ProducerEpoch, sequence)
		a.kafkaProduce(batch, nil)
		sequence++
	}}
}

func kafkaTransactions(a *actor) script {
	a.kafkaMetadata()
	request := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &a.name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	id := ask[*kmsg.InitProducerIDResponse](a, request)
	for id.ErrorCode >= client.KafkaCoordinatorLoading && id.ErrorCode <= client.KafkaNotCoordinator { // the first use creates the coordinators
		a.waitUpTo(100e6, func() bool { return false })
		ask[*kmsg.FindCoordinatorResponse](a, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: a.name, CoordinatorType: 1})
		id = ask[*kmsg.InitProducerIDResponse](a, request)
	}
	a.require(id.ErrorCode == 0, id)
	producer, epoch, name, sequence := id.ProducerID, id.ProducerEpoch, a.topics[0].name, int32(0)
	return script{step: func() {
		ask[*kmsg.AddPartitionsToTxnResponse](a, &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: a.name, ProducerID: producer,
			ProducerEpoch: epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: name, Partitions: []int32{0}}}})
		batch := a.batch(1)
		batch.SetProducer(producer, epoch, sequence)
		batch[client.KafkaAttributesAt+1] |= client.KafkaTransactionalBit
		binary.BigEndian.PutUint32(batch[client.KafkaChecksumAt:], proto.CRC(batch[client.KafkaAttributesAt:]))
		a.kafkaProduce(batch, &a.name)
		sequence++
		ask[*kmsg.AddOffsetsToTxnResponse](a, &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: a.name, ProducerID: producer,
			ProducerEpoch: epoch, Group: a.group})
		ask[*kmsg.TxnOffsetCommitResponse](a, &kmsg.TxnOffsetCommitRequest{Version: 3, TransactionalID: a.name, Group: a.group,
			ProducerID: producer, ProducerEpoch: epoch, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: name,
				Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}})
		r := ask[*kmsg.EndTxnResponse](a, &kmsg.EndTxnRequest{Version: 3, TransactionalID: a.name, ProducerID: producer,
			ProducerEpoch: epoch, Commit: true})
		a.require(r.ErrorCode == 0, r)
	}}
}

// kafkaReader returns a step that fetches from all partitions, and commits in the first one. It opens a fetch
// session if the epoch is 0, as the Java client and franz-go do. With -1, each fetch lists all partitions.
func (a *actor) kafkaReader(member string, generation, epoch int32) func() {
	a.fetchCommitted()
	offsets := a.kafkaStartOffsets()
	position := func(i int, n int32) kmsg.FetchRequestTopicPartition {
		return kmsg.FetchRequestTopicPartition{Partition: n, CurrentLeaderEpoch: -1, FetchOffset: offsets[i][n], PartitionMaxBytes: int32(a.fetchBytes)}
	}
	names, session := a.topicNames(), int32(0)
	var listed []kmsg.FetchRequestTopic
	return func() {
		for i := 0; session == 0 && i < len(names); i++ {
			listed = append(listed, kmsg.FetchRequestTopic{Topic: names[i],
				Partitions: eachNumber(a.topics[i], func(n int32) kmsg.FetchRequestTopicPartition { return position(i, n) })})
		}
		before := a.received
		r := ask[*kmsg.FetchResponse](a, &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxWaitMillis: pollMillis, MinBytes: 1,
			MaxBytes: 50 << 20, SessionID: session, SessionEpoch: epoch, Topics: listed})
		a.require(r.ErrorCode == 0 && (r.SessionID == 0) == (epoch < 0), r)
		if session, listed = r.SessionID, nil; session != 0 {
			epoch++
		}
		for _, t := range r.Topics {
			i := slices.Index(names, t.Topic)
			for _, p := range t.Partitions {
				a.require(p.ErrorCode == 0, p)
				offsets[i][p.Partition] = a.take(p.RecordBatches, offsets[i][p.Partition])
				if session != 0 && len(p.RecordBatches) > 0 {
					listed = append(listed, kmsg.FetchRequestTopic{Topic: t.Topic, Partitions: []kmsg.FetchRequestTopicPartition{position(i, p.Partition)}})
				}
			}
		}
		if a.received > before {
			ask[*kmsg.OffsetCommitResponse](a, &kmsg.OffsetCommitRequest{Version: 9, Group: a.group, MemberID: member, Generation: generation,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: a.topics[0].name,
					Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offsets[0][0], LeaderEpoch: -1}}}}})
		}
	}
}

func kafkaConsumer(a *actor) script {
	a.kafkaMetadata()
	r := ask[*kmsg.ConsumerGroupHeartbeatResponse](a, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: a.group, MemberID: a.name,
		RebalanceTimeoutMillis: sessionMillis, SubscribedTopicNames: a.topicNames(), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
	a.require(r.ErrorCode == 0, r)
	return script{step: a.kafkaReader(a.name, r.MemberEpoch, 0), stop: func() {
		ask[*kmsg.ConsumerGroupHeartbeatResponse](a, &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: a.group, MemberID: a.name,
			MemberEpoch: -1, RebalanceTimeoutMillis: -1})
	}}
}

// classicConsumer is the only member of its group, so it never has to rejoin.
func classicConsumer(a *actor) script {
	a.group = a.name
	a.kafkaMetadata()
	subscription := kmsg.ConsumerMemberMetadata{Topics: a.topicNames()}
	r := ask[*kmsg.JoinGroupResponse](a, &kmsg.JoinGroupRequest{Version: 3, Group: a.group, SessionTimeoutMillis: sessionMillis,
		RebalanceTimeoutMillis: sessionMillis, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}})
	a.require(r.ErrorCode == 0, r)
	assignment := kmsg.ConsumerMemberAssignment{Topics: each(a.topics, func(t topic) kmsg.ConsumerMemberAssignmentTopic {
		return kmsg.ConsumerMemberAssignmentTopic{Topic: t.name, Partitions: eachNumber(t, func(n int32) int32 { return n })}
	})}
	ask[*kmsg.SyncGroupResponse](a, &kmsg.SyncGroupRequest{Version: 2, Group: a.group, Generation: r.Generation, MemberID: r.MemberID,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: r.MemberID, MemberAssignment: assignment.AppendTo(nil)}}})
	beat := ask[*kmsg.HeartbeatResponse](a, &kmsg.HeartbeatRequest{Version: 2, Group: a.group, Generation: r.Generation, MemberID: r.MemberID})
	a.require(beat.ErrorCode == 0, beat)
	return script{step: a.kafkaReader(r.MemberID, r.Generation, 0), stop: func() {
		ask[*kmsg.LeaveGroupResponse](a, &kmsg.LeaveGroupRequest{Version: 2, Group: a.group, MemberID: r.MemberID})
	}}
}

// sessionlessConsumer lists all its partitions in each fetch, as librdkafka does. It has no group members.
func sessionlessConsumer(a *actor) script {
	a.group = a.name
	a.kafkaMetadata()
	return script{step: a.kafkaReader("", -1, -1)}
}

func shareConsumer(a *actor) script {
	a.kafkaMetadata()
	if a.earliest {
		ask[*kmsg.IncrementalAlterConfigsResponse](a, &kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: 32, ResourceName: a.group,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}})
	}
	joined := ask[*kmsg.ShareGroupHeartbeatResponse](a, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: a.group, MemberID: a.name,
		SubscribedTopicNames: a.topicNames()})
	a.require(joined.ErrorCode == 0, joined)
	epoch := int32(0)
	// The first fetch lists all partitions, and later ones those that have acks.
	listed := each(a.topics, func(t topic) kmsg.ShareFetchRequestTopic {
		return kmsg.ShareFetchRequestTopic{TopicID: t.id, Partitions: eachNumber(t, func(n int32) kmsg.ShareFetchRequestTopicPartition {
			return kmsg.ShareFetchRequestTopicPartition{Partition: n}
		})}
	})
	fetch := func(waitMillis int32, forgotten []kmsg.ShareFetchRequestForgottenTopicsData) {
		r := ask[*kmsg.ShareFetchResponse](a, &kmsg.ShareFetchRequest{Version: 1, GroupID: &a.group, MemberID: &a.name, ShareSessionEpoch: epoch,
			MaxWaitMillis: waitMillis, MaxBytes: 50 << 20, MaxRecords: 500, Topics: listed, ForgottenTopicsData: forgotten})
		a.require(r.ErrorCode == 0, r)
		epoch, listed = epoch+1, nil
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if a.require(p.ErrorCode == 0, p); len(p.AcquiredRecords) == 0 {
					continue
				}
				acks := kmsg.ShareFetchRequestTopicPartition{Partition: p.Partition}
				for _, r := range p.AcquiredRecords {
					a.received += int(r.LastOffset - r.FirstOffset + 1)
					acks.AcknowledgementBatches = append(acks.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
						FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{1}})
				}
				listed = append(listed, kmsg.ShareFetchRequestTopic{TopicID: t.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{acks}})
			}
		}
	}
	for range 5 { // some of these end while the broker is still adding partitions
		fetch(10, nil)
	}
	return script{step: func() { fetch(pollMillis, nil) }, stop: func() {
		fetch(0, each(a.topics, func(t topic) kmsg.ShareFetchRequestForgottenTopicsData {
			return kmsg.ShareFetchRequestForgottenTopicsData{TopicID: t.id, Partitions: eachNumber(t, func(n int32) int32 { return n })}
		}))
		ask[*kmsg.ShareAcknowledgeResponse](a, &kmsg.ShareAcknowledgeRequest{Version: 1, GroupID: &a.group, MemberID: &a.name, ShareSessionEpoch: -1})
		ask[*kmsg.ShareGroupHeartbeatResponse](a, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: a.group, MemberID: a.name, MemberEpoch: -1})
	}}
}

func kafkaLagScraper(a *actor) script {
	return script{step: func() {
		groups := []string{a.group}
		ask[*kmsg.ListGroupsResponse](a, &kmsg.ListGroupsRequest{Version: 4})
		ask[*kmsg.DescribeGroupsResponse](a, &kmsg.DescribeGroupsRequest{Version: 5, Groups: groups})
		ask[*kmsg.ConsumerGroupDescribeResponse](a, &kmsg.ConsumerGroupDescribeRequest{Groups: groups})
		ask[*kmsg.ShareGroupDescribeResponse](a, &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: groups})
		a.fetchCommitted()
		a.kafkaStartOffsets()
	}}
}

func kafkaAdmin(a *actor) script {
	return script{step: func() {
		scratch := a.name + "-scratch"
		ask[*kmsg.MetadataResponse](a, &kmsg.MetadataRequest{Version: 9})
		ask[*kmsg.DescribeClusterResponse](a, &kmsg.DescribeClusterRequest{})
		ask[*kmsg.DescribeLogDirsResponse](a, &kmsg.DescribeLogDirsRequest{Version: 2})
		ask[*kmsg.DescribeTopicPartitionsResponse](a, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2000})
		ask[*kmsg.ListTransactionsResponse](a, &kmsg.ListTransactionsRequest{})
		ask[*kmsg.DescribeConfigsResponse](a, &kmsg.DescribeConfigsRequest{Version: 4, Resources: each(a.topics, func(t topic) kmsg.DescribeConfigsRequestResource {
			return kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name}
		})})
		r := ask[*kmsg.CreateTopicsResponse](a, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 30_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: scratch, NumPartitions: 1, ReplicationFactor: 1}}})
		a.require(r.Topics[0].ErrorCode == 0, r)
		ask[*kmsg.CreatePartitionsResponse](a, &kmsg.CreatePartitionsRequest{Version: 2, TimeoutMillis: 30_000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: scratch, Count: 2}}})
		ask[*kmsg.DeleteTopicsResponse](a, &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 30_000, TopicNames: []string{scratch}})
	}}
}
