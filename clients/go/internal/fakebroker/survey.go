package fakebroker

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

func (c *Cluster) coverage(t *topic, partitions []uint32) *proto.Coverage {
	return &proto.Coverage{Topics: []proto.CoveredTopic{{TopicID: t.id, Partitions: partitions}}}
}

// fetchOffsets reports that every group has committed offset 7 in each partition of the topic "t".
func (s *session) fetchOffsets(r *proto.FetchOffsetsRequest) *proto.FetchOffsetsResponse {
	c, response := s.node.cluster, &proto.FetchOffsetsResponse{}
	t, _ := c.named("t", [16]byte{})
	for i := 0; r.All && i < len(t.partitions); i++ {
		r.Items = append(r.Items, proto.FetchOffsetsItem{Partition: uint32(i)})
	}
	var led []uint32
	for _, item := range r.Items {
		result := proto.FetchOffsetsResult{TopicID: t.id, Partition: item.Partition, Committed: 7}
		if _, rejection := c.find(s.node.ID, t.id, item.Partition, -1); rejection == nil {
			led = append(led, item.Partition)
		} else if result.Error = *rejection; r.All {
			continue
		}
		response.Items = append(response.Items, result)
	}
	if r.All {
		response.Coverage = c.coverage(t, led)
	}
	return response
}

// listGroups lists one group for each partition of __groups that the node leads, one per page.
func (s *session) listGroups(r *proto.ListGroupsRequest) *proto.ListGroupsResponse {
	c, number := s.node.cluster, uint32(0)
	t, _ := c.named("__groups", [16]byte{})
	if len(r.Cursor) == 2 {
		number = uint32(r.Cursor[1])
	}
	for ; int(number) < len(t.partitions); number++ {
		if _, rejection := c.find(s.node.ID, t.id, number, -1); rejection != nil {
			continue
		}
		page := &proto.ListGroupsResponse{Groups: []proto.ListedGroup{{Group: fmt.Sprint("g", number)}},
			Coverage: c.coverage(t, []uint32{number})}
		if int(number)+1 < len(t.partitions) {
			page.Cursor = []byte{0, byte(number + 1)}
		}
		return page
	}
	return &proto.ListGroupsResponse{Coverage: c.coverage(t, nil)}
}
