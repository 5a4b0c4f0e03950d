package jobs

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// survey asks a random node for everything that it knows about a group that has started. A response may
// lack the group, but it must not then claim to cover the group's partition.
func (g *jobGroup) survey() bool {
	view, p := g.NewestView(), g.AnyNode()
	if view == nil || view.TopicByName(client.GroupsTopic) == nil || p == nil || g.Calm {
		return !g.Calm
	}
	topic, groups := g.run.log.Topic.ID, view.TopicByName(client.GroupsTopic).ID
	coordinator, _ := client.GroupCoordinator(g.name, false).In(view)
	check := func(m proto.Message, _ *proto.Error) {
		switch r := m.(type) {
		case *proto.DescribeQueueResponse:
			g.checkCoverage(m, r.Coverage, topic, 0, len(r.Items) > 0)
		case *proto.FetchOffsetsResponse:
			g.checkCoverage(m, r.Coverage, topic, 0, len(r.Items) > 0)
		case *proto.ListGroupsResponse:
			g.checkCoverage(m, r.Coverage, groups, coordinator,
				slices.ContainsFunc(r.Groups, func(listed proto.ListedGroup) bool { return listed.Group == g.name }))
		}
	}
	p.Request(&proto.DescribeQueueRequest{Group: g.name, All: true}, check)
	p.Request(&proto.FetchOffsetsRequest{Group: g.name, All: true}, check)
	p.Request(&proto.ListGroupsRequest{}, check)
	return true
}

func (g *jobGroup) checkCoverage(m proto.Message, coverage *proto.Coverage, topic [16]byte, partition uint32, found bool) {
	switch {
	case coverage == nil:
		g.Fail("%v returns no coverage", m.Command())
	case !slices.ContainsFunc(coverage.Topics, func(t proto.CoveredTopic) bool {
		return t.TopicID == topic && slices.Contains(t.Partitions, partition)
	}):
	case !found:
		g.Fail("partial response: %v covers the partition of group %s, but lacks the group: %+v", m.Command(), g.name, m)
	default:
		g.Count(eventCovered)
	}
}
