package kafka

import (
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type describedConfig = kmsg.DescribeConfigsResponseResourceConfig

func (s *session) describeConfigs(m *kmsg.DescribeConfigsRequest) {
	p := &plan{session: s}
	resources := distinct(m.Resources, func(r kmsg.DescribeConfigsRequestResource) string {
		return r.ResourceType.String() + " " + r.ResourceName
	})
	results := make([]kmsg.DescribeConfigsResponseResource, len(resources))
	remaining := s.reactor.ReservationMax() / 2 // a setting takes more memory than its encoding
	if len((*s.exchanges.Front()).body) > requestBytesMax {
		remaining = min(remaining, s.reactor.settings.ConfigsBytesMax)
	}
	brief := !s.hasRoomForDefaults(m, remaining)
	describe := func(i int) {
		r, requested := &results[i], resources[i]
		r.ResourceType, r.ResourceName = requested.ResourceType, requested.ResourceName
		show := func(configs []describedConfig, e *proto.Error) {
			r.ErrorCode, r.ErrorMessage = errorOf(e)
			r.Configs = requestedConfigs(configs, requested.ConfigNames, m)
			remaining -= describedBytes(r.Configs)
		}
		if remaining < 0 {
			show(nil, errTooManyConfigs)
			return
		}
		if requested.ResourceType != kmsg.ConfigResourceTypeGroupConfig {
			configs, e := s.configsOf(requested.ResourceType, requested.ResourceName)
			if brief && len(requested.ConfigNames) == 0 {
				configs = slices.DeleteFunc(configs, isOptionalDefault)
			}
			show(configs, e)
			return
		}
		group := &mail.ShareGroup{Group: requested.ResourceName, Settings: shareUnchanged}
		p.shareGroup(access.DescribeConfigs, group, func(_ *mail.Response, e *proto.Error) {
			if e == nil || e == errNoGroupsYet {
				show(append(groupConfigs(group.Settings), s.queueConfigs(requested)...), nil)
			} else {
				show(nil, e)
			}
		})
	}
	s.inSlices(len(resources), describe, func() { p.respond(&kmsg.DescribeConfigsResponse{Resources: results}) })
}

// queueConfigs returns a queue group's own settings, which pulsectl mirror copies. They can't be changed
// through Kafka's protocol, so only a request that names settings gets them.
func (s *session) queueConfigs(r kmsg.DescribeConfigsRequestResource) (configs []describedConfig) {
	if len(r.ConfigNames) == 0 {
		return nil
	}
	config := core.QueueGroupDefaults()
	if g := s.reactor.View().QueueGroup(r.ResourceName); g != nil {
		config = g.Config
	}
	for _, key := range core.QueueGroupKeys() {
		configs = append(configs, describedConfig{Name: key.Name, Value: new(key.Value(config)), ReadOnly: true,
			Source: kmsg.ConfigSourceGroupConfig, ConfigType: kmsg.ConfigTypeString})
	}
	return configs
}

var errTooManyConfigs = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "the response would be too large for memory.limit or network.send-buffer-max: describe fewer topics at a time"}

// describedBytes estimates the size of settings in a response.
func describedBytes(configs []describedConfig) (bytes int) {
	const fieldBytes = 14
	for _, c := range configs {
		bytes += (len(c.Name)+len(textOf(c.Value))+fieldBytes)*(1+len(c.ConfigSynonyms)) +
			len(textOf(c.Documentation))
	}
	return bytes
}

// requestedConfigs returns the named settings, or all if none are named, in the requested detail.
func requestedConfigs(all []describedConfig, names []string,
	m *kmsg.DescribeConfigsRequest) (configs []describedConfig) {
	if len(names) == 0 {
		configs = slices.Grow(configs, len(all))
	}
	for _, c := range all {
		if len(names) > 0 && !slices.Contains(names, c.Name) {
			continue
		}
		if !m.IncludeDocumentation {
			c.Documentation = nil
		}
		if m.IncludeSynonyms {
			c.ConfigSynonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
				{Name: c.Name, Value: c.Value, Source: c.Source}}
		}
		configs = append(configs, c)
	}
	return configs
}

func (s *session) configsOf(kind kmsg.ConfigResourceType, name string) ([]describedConfig,
	*proto.Error) {
	switch {
	case kind == kmsg.ConfigResourceTypeTopic:
		topic := s.topic(name, access.DescribeConfigs)
		if topic.err != nil {
			return nil, topic.err
		}
		return topicConfigs(topic.Topic, s.replicasOf(topic.Topic)), nil
	case kind != kmsg.ConfigResourceTypeBroker:
		return nil, proto.CodeInvalidRequest.Errorf("only topics, groups and brokers have settings")
	case s.allowCluster(access.DescribeConfigs) != nil:
		return nil, errClusterNotAllowed
	case name == "": // cluster-wide dynamic settings, of which there are none
		return nil, nil
	case name != strconv.Itoa(int(s.reactor.settings.NodeID)):
		return nil, proto.CodeInvalidRequest.Errorf("this is broker %d, not %s",
			s.reactor.settings.NodeID, core.Quote(name))
	}
	return s.brokerConfigs(), nil
}

// topicConfigs returns a topic's settings in the form that Kafka's tools expect. Settings that
// Kafka lacks are read-only, so that MirrorMaker does not copy them to Kafka.
func topicConfigs(t *core.Topic, replicas int) []describedConfig {
	settings := t.Config.List(t.Overrides)
	configs := make([]describedConfig, 0, len(settings)+len(core.KafkaSettingNames))
	for i, key := range core.TopicKeys() {
		c := describedConfig{Name: key.Name, Value: &settings[i].Value, Documentation: &key.Doc,
			Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeString}
		// Tools such as Strimzi's topic operator delete the overrides that they don't know.
		if settings[i].Source == core.SourceTopic && !core.IsMirrorSetting(key.Name) &&
			key.Name != proto.TopicConfigDeadLetterFormerSources {
			c.Source = kmsg.ConfigSourceDynamicTopicConfig
		}
		if n, ok := key.Number(&t.Config); ok {
			if n == math.MaxInt64 {
				n = unlimitedNumber(c.Name)
			}
			c.Value, c.ConfigType = new(strconv.FormatInt(n, 10)), kmsg.ConfigTypeLong
		}
		switch c.Name {
		case "cleanup.policy":
			c.ConfigType = kmsg.ConfigTypeList
		case "message.timestamp.ahead.max.ms":
			c.Name = "message.timestamp.after.max.ms"
		case "message.timestamp.type":
			c.Value = &timestampTypes[t.Config.Timestamp]
		}
		c.ReadOnly = !knownToKafka[c.Name]
		configs = append(configs, c)
	}
	configs = appendInactiveConfigs(configs, t, replicas)
	for i := range configs {
		if c := &configs[i]; knownToKafka[c.Name] {
			if given, ok := originalValue(t, c.Name, replicas); ok {
				c.Value, c.Source, c.ReadOnly = new(given), kmsg.ConfigSourceDynamicTopicConfig, false
			}
		}
	}
	return configs
}

var timestampTypes = [...]string{core.TimestampCreate: "CreateTime",
	core.TimestampAppend: "LogAppendTime"}
