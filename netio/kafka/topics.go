package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// createTopics handles CreateTopics, with one part per topic.
func (s *session) createTopics(m *kmsg.CreateTopicsRequest) {
	c := &createTopicsParts{session: s, request: m, response: kmsg.NewPtrCreateTopicsResponse()}
	c.response.Topics = make([]kmsg.CreateTopicsResponseTopic, len(m.Topics))
	c.settings = make([][]proto.TopicConfig, len(m.Topics))
	for i := range m.Topics {
		c.response.Topics[i].Default()
		c.response.Topics[i].Topic = m.Topics[i].Topic
		c.response.Topics[i].Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	}
	s.scatter(len(m.Topics), c, func() { s.respond(c.response) })
}

type createTopicsParts struct {
	session  *session
	request  *kmsg.CreateTopicsRequest
	response *kmsg.CreateTopicsResponse
	settings [][]proto.TopicConfig // of each topic, as stored
}

func (c *createTopicsParts) build(part int, q *mail.Request) *proto.Error {
	requested := &c.request.Topics[part]
	if e := c.session.conn.Allow(proto.ResourceTopic, requested.Topic, access.Create); e != nil {
		return e
	}
	m, assignment, e := c.translate(requested)
	if e != nil {
		// Applications create their topics at every startup, and ignore only TOPIC_ALREADY_EXISTS.
		if t := c.session.reactor.View().TopicByName(requested.Topic); t != nil {
			return proto.CodeTopicExists.Errorf("topic %s already exists; nothing was changed", t.Name)
		}
		return e
	}
	c.settings[part] = m.Configs
	if e := c.session.conn.AllowSettings(m.Name, m.Configs); e != nil {
		return e
	}
	return c.session.admin(q, withAssignment(m, assignment))
}

// translate validates a requested topic, and returns the native request and any replica assignment.
func (c *createTopicsParts) translate(requested *kmsg.CreateTopicsRequestTopic) (*proto.CreateTopicRequest, [][]core.NodeID, *proto.Error) {
	m := &proto.CreateTopicRequest{Name: requested.Topic, ValidateOnly: c.request.ValidateOnly,
		TimeoutMs: uint32(max(c.request.TimeoutMillis, 0))}
	partitions, factor := int(max(requested.NumPartitions, 0)), c.session.promotedFactor(int(max(requested.ReplicationFactor, 0)))
	var assignment [][]core.NodeID
	switch {
	case len(requested.ReplicaAssignment) > 0:
		var e *proto.Error
		if assignment, e = c.session.topicAssignment(requested); e != nil {
			return nil, nil, e
		}
		partitions, factor = len(assignment), len(assignment[0])
	case requested.NumPartitions == 0 || requested.NumPartitions < -1:
		return nil, nil, proto.CodeInvalidPartitionCount.Errorf(
			"invalid number of partitions %d: must be at least 1, or -1 for the broker's default",
			requested.NumPartitions)
	case requested.ReplicationFactor == 0 || requested.ReplicationFactor < -1:
		return nil, nil, proto.CodeInvalidReplicationFactor.Errorf(
			"invalid replication factor %d: must be at least 1, or -1 for the broker's default",
			requested.ReplicationFactor)
	}
	m.Partitions, m.Replicas = uint32(partitions), uint16(factor)
	if factor == 0 {
		factor = c.session.defaultReplicas()
	}
	if len(requested.Configs) > settingsPerTopicMax {
		return nil, nil, errTooManySettings
	}
	for _, config := range requested.Configs {
		if config.Value == nil {
			continue // the default
		}
		entries, e := storedSettings(config.Name, *config.Value, factor)
		if e != nil {
			return nil, nil, e
		}
		m.Configs = append(m.Configs, entries...)
	}
	return m, assignment, nil
}

// topic returns the topic that was created, or the one that a dry run would create. It is nil if it has been deleted since.
func (c *createTopicsParts) topic(part int, created *proto.CreateTopicResponse) *core.Topic {
	if !c.request.ValidateOnly {
		return c.session.reactor.View().TopicByID(created.TopicID)
	}
	t := &core.Topic{Replicas: int(created.Replicas), Overrides: map[string]string{}}
	for _, entry := range c.settings[part] {
		t.Overrides[entry.Key] = entry.Value
	}
	t.Config, _ = core.ParseTopicConfig(t.Overrides, c.session.topicDefaults()) // the dry run has validated them
	return t
}

func (c *createTopicsParts) done(part int, a *mail.Response, e *proto.Error) {
	t := &c.response.Topics[part]
	if e != nil {
		t.ErrorCode, t.ErrorMessage = creationErrorOf(e, len(c.request.Topics[part].ReplicaAssignment) > 0)
		t.NumPartitions, t.ReplicationFactor = -1, -1
		return
	}
	created, ok := a.Body.(*proto.CreateTopicResponse)
	core.Assert(ok, "the response to creating a topic must describe the topic")
	t.TopicID, t.NumPartitions, t.ReplicationFactor = created.TopicID, int32(created.Partitions),
		int16(created.Replicas)
	c.session.reactor.Refresh()
	if !c.session.conn.May(proto.ResourceTopic, t.Topic, access.DescribeConfigs) {
		t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = int16(codeTopicNotAllowed), -1, -1
	} else if topic := c.topic(part, created); topic != nil {
		for _, config := range topicConfigs(topic, c.session.replicasOf(topic)) {
			t.Configs = append(t.Configs, kmsg.CreateTopicsResponseTopicConfig{Name: config.Name,
				Value: config.Value, ReadOnly: config.ReadOnly, Source: int8(config.Source)})
		}
	}
	if !c.request.ValidateOnly {
		c.session.logChange("a topic was created", "topic", t.Topic, "partitions",
			created.Partitions, "replicas", created.Replicas)
		c.session.warnIfTwoReplicas(t.Topic, int(created.Replicas))
		c.session.warnIfAboveBatchLimit(t.Topic, c.settings[part])
		c.session.warnIfRecompressing(t.Topic, c.settings[part])
	}
}

// deleteTopics handles DeleteTopics, with one part per topic.
func (s *session) deleteTopics(m *kmsg.DeleteTopicsRequest) {
	d := &deleteTopicsParts{session: s, timeout: m.TimeoutMillis,
		response: kmsg.NewPtrDeleteTopicsResponse()}
	d.response.Topics = []kmsg.DeleteTopicsResponseTopic{}
	for i := range m.TopicNames {
		d.response.Topics = append(d.response.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &m.TopicNames[i]})
	}
	for _, t := range m.Topics {
		d.response.Topics = append(d.response.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID})
	}
	s.scatter(len(d.response.Topics), d, func() { s.respond(d.response) })
}

type deleteTopicsParts struct {
	session  *session
	timeout  int32
	response *kmsg.DeleteTopicsResponse
}

func (d *deleteTopicsParts) build(part int, q *mail.Request) *proto.Error {
	t := &d.response.Topics[part]
	var topic authorizedTopic
	if t.TopicID != (core.TopicID{}) {
		topic = d.session.topicByID(t.TopicID, access.Delete)
	} else {
		topic = d.session.topic(textOf(t.Topic), access.Delete)
	}
	if c := d.session.conn; topic.err == nil && !c.May(proto.ResourceCluster, "", access.Delete) {
		topic.err = c.AllowTopic(topic.Topic, proto.RightSee) // Kafka requires Describe too
	}
	if e := topic.err; e != nil {
		return e
	}
	t.Topic = &topic.Name
	return d.session.admin(q,
		&proto.DeleteTopicRequest{TopicID: topic.ID, TimeoutMs: uint32(max(d.timeout, 0))})
}

func (d *deleteTopicsParts) done(part int, a *mail.Response, e *proto.Error) {
	t := &d.response.Topics[part]
	if e != nil {
		t.ErrorCode, t.ErrorMessage = int16(codeOf(e)), &e.Text
		return
	}
	deleted, ok := a.Body.(*proto.DeleteTopicResponse)
	core.Assert(ok, "the response to deleting a topic must contain its ID")
	t.TopicID = deleted.TopicID
	d.session.logChange("a topic was deleted", "topic", *t.Topic)
}
