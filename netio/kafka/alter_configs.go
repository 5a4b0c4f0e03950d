package kafka

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type configChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

func (s *session) incrementalAlterConfigs(m *kmsg.IncrementalAlterConfigsRequest) {
	p := &plan{session: s}
	if slices.ContainsFunc(m.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
		return r.ResourceType == kmsg.ConfigResourceTypeGroupConfig
	}) {
		p.makeGroupsTopic()
	}
	p.next(func() { s.alterResources(m) })
}

func (s *session) alterResources(m *kmsg.IncrementalAlterConfigsRequest) {
	p := &plan{session: s}
	results := make([]kmsg.IncrementalAlterConfigsResponseResource, len(m.Resources))
	for i, r := range m.Resources {
		p.alterConfigs(r.ResourceType, &proto.AlterTopicRequest{Name: r.ResourceName,
			ValidateOnly: m.ValidateOnly}, r.Configs, &results[i])
	}
	p.answer(&kmsg.IncrementalAlterConfigsResponse{Resources: results})
}

// alterConfigs answers the older request, after which what it does not name has its default.
func (s *session) alterConfigs(m *kmsg.AlterConfigsRequest) {
	p := &plan{session: s}
	results := make([]kmsg.AlterConfigsResponseResource, len(m.Resources))
	for i, r := range m.Resources {
		alter := &proto.AlterTopicRequest{Name: r.ResourceName, ValidateOnly: m.ValidateOnly}
		if topic := s.reactor.View().TopicByName(r.ResourceName); topic != nil {
			alter.Unset = slices.Sorted(maps.Keys(topic.Overrides))
		}
		var changes []configChange
		for _, c := range r.Configs {
			changes = append(changes, configChange{Name: c.Name, Value: c.Value})
		}
		p.alterConfigs(r.ResourceType, alter, changes,
			(*kmsg.IncrementalAlterConfigsResponseResource)(&results[i]))
	}
	p.answer(&kmsg.AlterConfigsResponse{Resources: results})
}

func (p *plan) alterConfigs(kind kmsg.ConfigResourceType, alter *proto.AlterTopicRequest,
	changes []configChange, result *kmsg.IncrementalAlterConfigsResponseResource) {
	s := p.session
	result.ResourceType, result.ResourceName = kind, alter.Name
	done := func(a *mail.Answer, e *proto.Error) {
		result.ErrorCode, result.ErrorMessage = errorOf(e)
		switch {
		case a == nil || alter.ValidateOnly:
		case kind == kmsg.ConfigResourceTypeTopic:
			s.logChange("a topic was altered", "topic", alter.Name, "set", alter.Set, "unset",
				alter.Unset)
		default:
			s.logChange("a group's settings were changed", "group", alter.Name)
		}
	}
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		p.alterGroupConfigs(alter.Name, changes, alter.ValidateOnly, done)
	case kmsg.ConfigResourceTypeTopic:
		topic := s.topic(alter.Name, proto.RightManage)
		e := topic.err
		if e == nil {
			e = translateChanges(topic.Topic, changes, alter)
		}
		if e == nil {
			e = s.conn.AllowSettings(alter.Set)
		}
		if e != nil || len(alter.Set)+len(alter.Unset) == 0 {
			done(nil, e)
		} else {
			p.admin(alter, done)
		}
	default:
		done(nil, proto.CodeInvalidRequest.Errorf(
			"only topic and group settings can be changed at runtime; broker settings are read at startup"))
	}
}

// translateChanges adds Kafka's changes to our request.
func translateChanges(topic *core.Topic, changes []configChange,
	alter *proto.AlterTopicRequest) *proto.Error {
	for _, c := range changes {
		value, key := textOf(c.Value), topicKey(c.Name)
		switch c.Op {
		case kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete:
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			if key != "cleanup.policy" {
				return proto.CodeInvalidConfig.Errorf("%s is not a list setting",
					core.Quote(c.Name))
			}
			value = changeList(topic.Config.Cleanup.String(), c)
		default:
			return proto.CodeInvalidRequest.Errorf("invalid operation %d: must be 0 to 3", c.Op)
		}
		alter.Unset = slices.DeleteFunc(alter.Unset, func(unset string) bool {
			return unset == key
		})
		if c.Op != kmsg.IncrementalAlterConfigOpDelete && c.Value != nil {
			ours, ok, problem := topicSetting(c.Name, value)
			if problem != "" {
				return proto.CodeInvalidConfig.Errorf("%s=%s: %s", c.Name, core.Quote(value),
					problem)
			}
			if ok {
				alter.Set = append(alter.Set, ours)
				continue
			}
		}
		if _, set := topic.Overrides[key]; set {
			alter.Unset = append(alter.Unset, key)
		}
	}
	return nil
}

func changeList(list string, c configChange) string {
	if c.Op == kmsg.IncrementalAlterConfigOpAppend {
		return list + "," + textOf(c.Value)
	}
	gone := listItems(textOf(c.Value))
	return strings.Join(slices.DeleteFunc(listItems(list), func(item string) bool {
		return slices.Contains(gone, item)
	}), ",")
}
