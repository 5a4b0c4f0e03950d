package native

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// describeQueueConfig handles DESCRIBE_QUEUE_CONFIG. It responds from this node's copy of the
// metadata.
func (s *session) describeQueueConfig(id uint64, m *proto.DescribeQueueConfigRequest) *proto.Error {
	view, response := s.reactor.View(), &proto.DescribeQueueConfigResponse{}
	if m.Group == "" {
		for g := range view.QueueGroups {
			if s.conn.May(proto.ResourceGroup, g.Name, m.Command().Need().Group) {
				response.Groups = append(response.Groups, g.Name)
			}
		}
	} else if problem := core.GroupNameProblem(m.Group); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	} else if _, e := s.groupScope(m.Command(), m.Group); e != nil {
		return e
	} else if e := s.conn.AllowUnlessDenied(proto.ResourceGroup, m.Group, access.DescribeConfigs); e != nil {
		return e
	}
	g := view.QueueGroup(m.Group)
	if g == nil {
		g = &core.QueueGroup{Config: core.QueueGroupDefaults()}
	}
	for _, key := range core.QueueGroupKeys() {
		_, changed := g.Overrides[key.Name]
		response.Configs = append(response.Configs, proto.QueueConfigEntry{Key: key.Name,
			Value: key.Value(g.Config), Changed: changed, Doc: key.Doc})
	}
	return s.respond(id, response)
}
