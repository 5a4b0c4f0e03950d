package main

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// offsets holds a group's committed offsets in one topic, by partition.
type offsets map[uint32]int64

// connectKafka returns a client that connects when it sends its first request.
func (n *broker) connectKafka() *kgo.Client {
	// Later versions identify topics by ID.
	return must(kgo.NewClient(kgo.SeedBrokers(n.Nodes[0].Kafka), kgo.MaxVersions(kversion.V3_9_0()),
		kgo.RequestTimeoutOverhead(patience), kgo.MetadataMinAge(100*time.Millisecond)))
}

// askCoordinator finds a group's coordinator, and starts over after a retriable error, as Kafka consumers do.
func (a *application) askCoordinator(kind, group string, request func(coordinator *kgo.Broker) error) {
	a.await(kind, func() error {
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: group}).RequestWith(a.ctx, a.kafka)
		if err == nil {
			err = kerr.ErrorForCode(found.ErrorCode)
		}
		if err == nil {
			err = request(a.kafka.Broker(int(found.NodeID)))
		}
		if refused := new(kerr.Error); errors.As(err, &refused) && !refused.Retriable {
			return err
		}
		return process.Want(err == nil, "%v", err)
	})
}

// commitOffsets commits as a Kafka consumer that assigns its own partitions.
func (a *application) commitOffsets(group, topic string, all offsets) {
	t := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for partition, offset := range all {
		t.Partitions = append(t.Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: int32(partition), Offset: offset, LeaderEpoch: -1})
	}
	a.askCoordinator("failed commit", group, func(coordinator *kgo.Broker) error {
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group, request.Topics = group, []kmsg.OffsetCommitRequestTopic{t}
		response, err := request.RequestWith(a.ctx, coordinator)
		if err != nil {
			return err
		}
		for _, p := range response.Topics[0].Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
		return err
	})
}

// fetchOffsets returns the offsets of a group that reads only one topic. If partitions are given, it fetches
// their stable offsets, as a consumer does. Otherwise it asks for all topics, as a lag exporter does.
func (a *application) fetchOffsets(group, topic string, partitions ...int32) (found offsets) {
	a.askCoordinator("failed offset fetch", group, func(coordinator *kgo.Broker) error {
		request, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
		if g.Group = group; partitions != nil {
			request.RequireStable, g.Topics = true, []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: partitions}}
		}
		request.Groups = append(request.Groups, g)
		response, err := request.RequestWith(a.ctx, coordinator)
		if err != nil {
			return err
		}
		found, err = offsets{}, kerr.ErrorForCode(response.Groups[0].ErrorCode)
		for _, t := range response.Groups[0].Topics {
			for _, p := range t.Partitions {
				if t.Topic != topic {
					fail("wrong offset", "group %s has an offset in topic %s, which it never read", group, t.Topic)
				}
				if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); p.Offset != -1 {
					found[uint32(p.Partition)] = p.Offset
				}
			}
		}
		return err
	})
	return found
}

// createAssigned creates a topic with the given replicas for each partition.
func (a *application) createAssigned(topic string, assignment [][]int32) {
	request, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for partition, nodes := range assignment {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(partition), Replicas: nodes})
	}
	request.Topics, request.TimeoutMillis = append(request.Topics, t), int32(patience.Milliseconds())
	check(kerr.ErrorForCode(must(request.RequestWith(a.ctx, a.kafka)).Topics[0].ErrorCode))
}

// requestReassignment starts to move consecutive partitions.
func (a *application) requestReassignment(topic string, first int, assignment ...[]int32) {
	request, t := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for i, nodes := range assignment {
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(first + i), Replicas: nodes})
	}
	request.Topics = append(request.Topics, t)
	response := must(request.RequestWith(a.ctx, a.kafka))
	check(kerr.ErrorForCode(response.ErrorCode))
	for _, p := range response.Topics[0].Partitions {
		check(kerr.ErrorForCode(p.ErrorCode))
	}
}

// kafkaPartition returns a partition's leader and replicas, as Kafka's tools see them.
func (a *application) kafkaPartition(topic string, partition int) kmsg.MetadataResponseTopicPartition {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	t := must(request.RequestWith(a.ctx, a.kafka)).Topics[0]
	check(kerr.ErrorForCode(t.ErrorCode))
	return t.Partitions[partition]
}
