package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A promotion must know which topics a consumer group reads (start.go), and the source may be lost by then. A group can
// read a quiet topic without ever committing there. The mirror then commits the offset -1 for it at the destination,
// which clients read as no offset.

// subscribedMark is the metadata of such a commit.
const subscribedMark = "pulsectl-mirror subscribed"

// unknownPartition stands for an assignment that can't be read, as during a rebalance.
var unknownPartition = partitionKey{number: -1}

// markSubscriptions adds that commit to the groups that have partitions of a topic, but no offset in it.
func (m *Mirror) markSubscriptions(ctx context.Context, groups []*sourceGroup) error {
	active := slices.DeleteFunc(slices.Clone(groups), func(g *sourceGroup) bool {
		return g.queue || g.err != nil || g.protocol == "streams" || g.state != "" && !g.hasMembers()
	})
	assigned, err := m.readAssignments(ctx, active)
	for _, g := range active {
		committed := g.topics()
		for _, key := range assigned[g.name] {
			if key != unknownPartition && !committed[key.topic] {
				g.negative[partitionKey{topic: key.topic}] = commit{offset: -1, metadata: subscribedMark}
			}
		}
	}
	if errors.Is(err, kerr.GroupIDNotFound) { // it was just deleted
		return nil
	}
	return err
}

// readAssignments returns the partitions that each consumer group's members have at the source. With an error, it still
// returns those that it found.
func (m *Mirror) readAssignments(ctx context.Context, groups []*sourceGroup) (_ map[string][]partitionKey, err error) {
	assigned := map[string][]partitionKey{}
	add := func(group, topic string, partitions []int32) {
		for _, number := range partitions {
			assigned[group] = append(assigned[group], partitionKey{topic, number})
		}
	}
	visitConsumer := func(r *kmsg.ConsumerGroupDescribeResponse) (code int16) {
		for _, d := range r.Groups {
			code = cmp.Or(code, d.ErrorCode)
			for _, member := range d.Members {
				for _, t := range member.Assignment.TopicPartitions {
					add(d.Group, t.Topic, t.Partitions)
				}
			}
		}
		return code
	}
	visitClassic := func(r *kmsg.DescribeGroupsResponse) (code int16) {
		for _, d := range r.Groups {
			code = cmp.Or(code, d.ErrorCode)
			for _, member := range d.Members {
				var assignment kmsg.ConsumerMemberAssignment
				if assignment.ReadFrom(member.MemberAssignment) != nil {
					assigned[d.Group] = append(assigned[d.Group], unknownPartition)
					continue
				}
				for _, t := range assignment.Topics {
					add(d.Group, t.Topic, t.Partitions)
				}
			}
		}
		return code
	}
	var consumer, classic []string
	for _, g := range groups {
		if g.protocol == "consumer" { // only its own request includes the partitions that a member is giving up
			consumer = append(consumer, g.name)
		} else {
			classic = append(classic, g.name)
		}
	}
	for names := range slices.Chunk(consumer, groupsPerRequestMax) {
		err = cmp.Or(err, askSource(ctx, m, &kmsg.ConsumerGroupDescribeRequest{Groups: names}, visitConsumer))
	}
	for names := range slices.Chunk(classic, groupsPerRequestMax) {
		err = cmp.Or(err, askSource(ctx, m, &kmsg.DescribeGroupsRequest{Groups: names}, visitClassic))
	}
	return assigned, err
}
