package native

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// describeQueueConfig handles DESCRIBE_QUEUE_CONFIG. It responds from this node's copy of the
// metadata.
func (s *session) describeQueueConfig(id uint64, p []byte) {
	var m proto.DescribeQueueConfigRequest
	if err := m.Decode(p); err != nil {
		s.reject(id, proto.AsError(err))
		return
	}
	view, response := s.reactor.View(), &proto.DescribeQueueConfigResponse{}
	if m.Group == "" {
		for g := range view.QueueGroups {
			if s.conn.May(proto.ResourceGroup, g.Name, m.Command().Need().Group) {
				response.Groups = append(response.Groups, g.Name)
			}
		}
	} else if problem := core.GroupNameProblem(m.Group); problem != "" {
		s.reject(id, proto.CodeInvalidName.Errorf("%s", problem))
		return
	} else if _, e := s.groupScope(m.Command(), m.Group); e != nil {
		s.reject(id, e)
		return
	} else if e := s.conn.AllowUnlessDenied(proto.ResourceGroup, m.Group, access.DescribeConfigs); e != nil {
		s.reject(id, e)
		return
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
	s.endPending(id)
	s.push(id, response)
}
