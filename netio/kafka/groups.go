package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// listGroups returns the groups that this node coordinates, or did until a moment ago. Clients query
// every node.
func (s *session) listGroups(m *kmsg.ListGroupsRequest) {
	s.checkCoordinators(core.GroupsTopic, func(topic *core.Topic, ok bool) {
		if ok {
			s.listGroupsOf(topic, m)
		} else {
			s.respond(&kmsg.ListGroupsResponse{ErrorCode: int16(codeCoordinatorNotAvailable)})
		}
	})
}

func (s *session) listGroupsOf(topic *core.Topic, m *kmsg.ListGroupsRequest) {
	p, response := &plan{session: s}, &kmsg.ListGroupsResponse{}
	add := func(a *mail.Response, e *proto.Error) {
		if e != nil {
			response.ErrorCode = int16(codeCoordinatorLoading)
			return
		}
		for _, g := range a.Body.([]kmsg.ListGroupsResponseGroup) {
			if s.conn.May(proto.ResourceGroup, g.Group, proto.RightSee) ||
				s.conn.May(proto.ResourceCluster, "", access.DescribeCluster) {
				response.Groups = append(response.Groups, g)
			}
		}
	}
	for i := 0; topic != nil && i < len(topic.Partitions); i++ {
		q := s.groupRequest(&mail.KafkaCommand{Request: m})
		q.Partition = topic.Partitions[i].ID
		q.Body.(*mail.GroupCommand).Moved = s.reactor.CheckLeader(&topic.Partitions[i]) != nil
		p.steps = append(p.steps, step{q, add})
	}
	p.respond(response)
}

func (s *session) describeGroups(m *kmsg.DescribeGroupsRequest) {
	p, names := &plan{session: s}, distinct(m.Groups, itself)
	groups := make([]kmsg.DescribeGroupsResponseGroup, len(names))
	for i, name := range names {
		g := &groups[i]
		g.Default()
		g.Group = name
		p.group(&mail.KafkaCommand{Group: name, Request: m}, func(a *mail.Response, e *proto.Error) {
			if e == nil {
				*g = *a.Body.(*kmsg.DescribeGroupsResponseGroup)
				s.filterClassicGroup(g)
				g.AuthorizedOperations = s.operations(m.IncludeAuthorizedOperations,
					proto.ResourceGroup, name)
				return
			}
			if e.Code == proto.CodeUnknownGroup {
				g.State = "Dead"
			}
			if e.Code != proto.CodeUnknownGroup || m.Version >= 6 {
				g.ErrorCode, g.ErrorMessage = groupCodeOf(e), &e.Text
			}
		})
	}
	p.respond(&kmsg.DescribeGroupsResponse{Groups: groups})
}

func (s *session) describeConsumerGroups(m *kmsg.ConsumerGroupDescribeRequest) {
	p, names := &plan{session: s}, distinct(m.Groups, itself)
	groups := make([]kmsg.ConsumerGroupDescribeResponseGroup, len(names))
	for i, name := range names {
		g := &groups[i]
		g.Default()
		p.group(&mail.KafkaCommand{Group: name, Request: m}, func(a *mail.Response, e *proto.Error) {
			if e != nil {
				g.Group, g.ErrorCode, g.ErrorMessage = name, groupCodeOf(e), &e.Text
				return
			}
			*g = *a.Body.(*kmsg.ConsumerGroupDescribeResponseGroup)
			s.filterConsumerGroup(g)
			g.AuthorizedOperations = s.operations(m.IncludeAuthorizedOperations,
				proto.ResourceGroup, name)
		})
	}
	p.respond(&kmsg.ConsumerGroupDescribeResponse{Groups: groups})
}

func (s *session) deleteGroups(m *kmsg.DeleteGroupsRequest) {
	p, names := &plan{session: s}, distinct(m.Groups, itself)
	groups := make([]kmsg.DeleteGroupsResponseGroup, len(names))
	for i, name := range names {
		p.group(&mail.KafkaCommand{Group: name, Request: m}, func(_ *mail.Response, e *proto.Error) {
			groups[i].Group, groups[i].ErrorCode = name, groupCodeOf(e)
			if e == nil {
				s.logChange("a group was deleted", "group", name)
			}
		})
	}
	p.respond(&kmsg.DeleteGroupsResponse{Groups: groups})
}
