package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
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
		p.ensureGroupsTopic()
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
	p.respond(&kmsg.IncrementalAlterConfigsResponse{Resources: results})
}

// alterConfigs handles AlterConfigs, the older, non-incremental request. It resets every Kafka
// setting that the request omits. It does not reset PulseMQ's own settings: DescribeConfigs reports
// them as read-only, so tools always omit them.
func (s *session) alterConfigs(m *kmsg.AlterConfigsRequest) {
	p := &plan{session: s}
	results := make([]kmsg.AlterConfigsResponseResource, len(m.Resources))
	for i, r := range m.Resources {
		alter := &proto.AlterTopicRequest{Name: r.ResourceName, ValidateOnly: m.ValidateOnly}
		if topic := s.reactor.View().TopicByName(r.ResourceName); topic != nil {
			for _, name := range core.KafkaSettingNames {
				alter.Unset = append(alter.Unset, storedKeys(topic, name)...)
			}
		}
		var changes []configChange
		for _, c := range r.Configs {
			changes = append(changes, configChange{Name: c.Name, Value: c.Value})
		}
		p.alterConfigs(r.ResourceType, alter, changes,
			(*kmsg.IncrementalAlterConfigsResponseResource)(&results[i]))
	}
	p.respond(&kmsg.AlterConfigsResponse{Resources: results})
}

func (p *plan) alterConfigs(kind kmsg.ConfigResourceType, alter *proto.AlterTopicRequest,
	changes []configChange, result *kmsg.IncrementalAlterConfigsResponseResource) {
	s := p.session
	result.ResourceType, result.ResourceName = kind, alter.Name
	done := func(a *mail.Response, e *proto.Error) {
		result.ErrorCode, result.ErrorMessage = errorOf(e)
		switch {
		case a == nil || alter.ValidateOnly:
		case kind == kmsg.ConfigResourceTypeTopic:
			s.logChange("a topic was altered", "topic", alter.Name, "set", alter.Set, "unset",
				alter.Unset)
			s.warnIfAboveBatchLimit(alter.Name, alter.Set)
			s.warnIfRecompressing(alter.Name, alter.Set)
		default:
			s.logChange("a group's settings were changed", "group", alter.Name)
		}
	}
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		p.alterGroupConfigs(alter.Name, changes, alter.ValidateOnly, done)
	case kmsg.ConfigResourceTypeTopic:
		topic := s.topic(alter.Name, access.AlterConfigs)
		e := topic.err
		if e == nil {
			e = s.translateChanges(topic.Topic, changes, alter)
		}
		if e == nil {
			e = s.conn.AllowSettings(alter.Name, alter.Set, alter.Unset...)
		}
		if e != nil || len(alter.Set)+len(alter.Unset) == 0 {
			done(nil, e)
		} else {
			alter.AllowDataLoss = true // Kafka's protocol has no way to confirm a change
			p.admin(alter, done)
		}
	default:
		done(nil, proto.CodeInvalidRequest.Errorf(
			"only topic and group settings can be changed at runtime; broker settings are read at startup"))
	}
}

// translateChanges converts Kafka config changes and adds them to alter.
func (s *session) translateChanges(topic *core.Topic, changes []configChange,
	alter *proto.AlterTopicRequest) *proto.Error {
	if len(changes) > settingsPerTopicMax {
		return errTooManySettings
	}
	var configs []describedConfig
	for _, c := range changes {
		value, key := textOf(c.Value), topicKey(c.Name)
		switch c.Op {
		case kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete:
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			if configs == nil {
				configs = topicConfigs(topic, s.replicasOf(topic))
			}
			i := slices.IndexFunc(configs, func(d describedConfig) bool { return d.Name == c.Name })
			if i < 0 || configs[i].ConfigType != kmsg.ConfigTypeList {
				return proto.CodeInvalidConfig.Errorf("%s is not a list setting",
					core.Quote(c.Name))
			}
			value = changeList(*configs[i].Value, c)
		default:
			return proto.CodeInvalidRequest.Errorf("invalid operation %d: must be 0 to 3", c.Op)
		}
		alter.Unset = append(alter.Unset, storedKeys(topic, c.Name)...)
		if c.Op == kmsg.IncrementalAlterConfigOpDelete || c.Value == nil {
			if core.IsMirrorSetting(key) && topic.Config.Mirror {
				return proto.CodeInvalidConfig.Errorf("cannot delete %s while topic %s is a mirror: use pulsectl mirror promote or pulsectl topic alter",
					core.Quote(key), topic.Name)
			}
			continue
		}
		entries, e := storedSettings(c.Name, value, s.replicasOf(topic))
		if e != nil {
			return e
		}
		alter.Set = append(alter.Set, entries...)
	}
	slices.Sort(alter.Unset)
	alter.Unset = slices.DeleteFunc(slices.Compact(alter.Unset), func(key string) bool {
		return slices.ContainsFunc(alter.Set, func(set proto.TopicConfig) bool { return set.Key == key })
	})
	return nil
}

// storedKeys returns the entries in which a topic currently stores a setting.
func storedKeys(topic *core.Topic, name string) []string {
	return slices.DeleteFunc([]string{topicKey(name), core.KafkaSettingPrefix + name},
		func(key string) bool {
			_, stored := topic.Overrides[key]
			return !stored
		})
}

// changeList appends or subtracts items. As in Kafka, it keeps their order and adds no duplicates.
func changeList(list string, c configChange) string {
	items, skipped := splitList(list), map[string]bool{}
	for _, item := range splitList(textOf(c.Value)) {
		if c.Op == kmsg.IncrementalAlterConfigOpAppend {
			items = append(items, item)
		} else {
			skipped[item] = true
		}
	}
	var kept []string
	for _, item := range items {
		if !skipped[item] {
			kept, skipped[item] = append(kept, item), true
		}
	}
	return strings.Join(kept, ",")
}
