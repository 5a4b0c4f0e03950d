package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles the admin requests that add partitions, delete records and report sizes.

func (s *session) createPartitions(m *kmsg.CreatePartitionsRequest) {
	p := &plan{session: s}
	results := make([]kmsg.CreatePartitionsResponseTopic, len(m.Topics))
	for i, t := range m.Topics {
		done := func(_ *mail.Response, e *proto.Error) {
			results[i].Topic = t.Topic
			results[i].ErrorCode, results[i].ErrorMessage = creationErrorOf(e, len(t.Assignment) > 0)
			if e == nil && !m.ValidateOnly {
				s.logChange("a topic was altered", "topic", t.Topic, "partitions", t.Count)
			}
		}
		switch topic := s.topic(t.Topic, access.Alter); {
		case topic.err != nil:
			done(nil, topic.err)
		case int(t.Count) <= len(topic.Partitions):
			done(nil, proto.CodeInvalidPartitionCount.Errorf(
				"cannot change to %d partitions: the topic has %d, and the number can only increase",
				t.Count,
				len(topic.Partitions)))
		default:
			var assignment [][]core.NodeID
			for _, a := range t.Assignment {
				assignment = append(assignment, nodeIDs(a.Replicas))
			}
			p.admin(withAssignment(&proto.AlterTopicRequest{Name: t.Topic, Partitions: uint32(t.Count),
				ValidateOnly: m.ValidateOnly, AllowDataLoss: true}, assignment), done)
		}
	}
	p.respond(&kmsg.CreatePartitionsResponse{Topics: results})
}

// errCompactedTopic protects schema registries and changelogs from a console's "clear messages".
var errCompactedTopic = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "records can be deleted only from a topic whose cleanup.policy includes delete"}

func (s *session) deleteRecords(m *kmsg.DeleteRecordsRequest) {
	p, response := &plan{session: s}, &kmsg.DeleteRecordsResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, access.DeleteRecords)
		if topic.err == nil && topic.Config.Cleanup == core.CleanupCompact {
			topic.err = errCompactedTopic
		}
		results := make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		for i, requested := range t.Partitions {
			q := mail.Request{Kind: mail.RequestTrim, LeaderEpoch: -1,
				Offset: core.Offset(requested.Offset)}
			p.add(topic, requested.Partition, q, func(a *mail.Response, e *proto.Error) {
				r := &results[i]
				r.Partition, r.ErrorCode, r.LowWatermark = requested.Partition, int16(codeOf(e)), -1
				if e == nil {
					r.LowWatermark = int64(a.LogStartOffset)
					s.logChange("records were deleted", "topic", t.Topic, "partition",
						requested.Partition,
						"before_offset", requested.Offset)
				}
			})
		}
		response.Topics = append(response.Topics,
			kmsg.DeleteRecordsResponseTopic{Topic: t.Topic, Partitions: results})
	}
	p.respond(response)
}

// describeLogDirs returns the sizes of this node's replicas. It includes followers, because consoles
// show an error for each replica that is in the metadata and has no size.
func (s *session) describeLogDirs(m *kmsg.DescribeLogDirsRequest) {
	wanted := make(map[string][]int32)
	for _, t := range m.Topics {
		wanted[t.Topic] = append(wanted[t.Topic], t.Partitions...)
	}
	p := &plan{session: s}
	var topics []*kmsg.DescribeLogDirsResponseDirTopic
	s.eachTopic(func(t *core.Topic) {
		result := &kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Name}
		topics = append(topics, result)
		slices.Sort(wanted[t.Name])
		for number := range int32(len(t.Partitions)) {
			if _, requested := slices.BinarySearch(wanted[t.Name], number); !requested && m.Topics != nil {
				continue
			}
			partition, node := &t.Partitions[number], s.reactor.settings.NodeID
			if partition.Leader != node && !slices.Contains(partition.Voters, node) {
				continue
			}
			q := mail.Request{Kind: mail.RequestReplicaSize, Partition: partition.ID, LeaderEpoch: -1}
			p.steps = append(p.steps, step{q, func(a *mail.Response, e *proto.Error) {
				if e == nil {
					result.Partitions = append(result.Partitions,
						partitionSize{Partition: number, Size: a.Body.(int64)})
				}
			}})
		}
	})
	s.chargeResponse(len(p.steps) * stepBytes) // a small request can ask for all partitions
	p.next(func() {
		dir := kmsg.NewDescribeLogDirsResponseDir()
		if s.conn.May(proto.ResourceCluster, "", access.DescribeCluster) {
			dir.Dir = s.reactor.settings.DataDir
		}
		for _, t := range topics {
			slices.SortFunc(t.Partitions, func(a, b partitionSize) int {
				return cmp.Compare(a.Partition, b.Partition)
			})
			if len(t.Partitions) > 0 {
				dir.Topics = append(dir.Topics, *t)
			}
		}
		s.respond(&kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}})
	})
}

type partitionSize = kmsg.DescribeLogDirsResponseDirTopicPartition
