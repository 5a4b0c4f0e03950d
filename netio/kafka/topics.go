package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// createTopics handles CreateTopics, with one part per topic.
func (s *session) createTopics(m *kmsg.CreateTopicsRequest) {
	c := &topicsCreated{session: s, request: m, response: kmsg.NewPtrCreateTopicsResponse()}
	c.response.Topics = make([]kmsg.CreateTopicsResponseTopic, len(m.Topics))
	c.settings = make([][]proto.TopicConfig, len(m.Topics))
	for i := range m.Topics {
		c.response.Topics[i].Default()
		c.response.Topics[i].Topic = m.Topics[i].Topic
		c.response.Topics[i].Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	}
	s.scatter(len(m.Topics), c)
}

type topicsCreated struct {
	session  *session
	request  *kmsg.CreateTopicsRequest
	response *kmsg.CreateTopicsResponse
	settings [][]proto.TopicConfig // of each topic, as stored
}

func (c *topicsCreated) build(part int, q *mail.Request) (core.ShardID, *proto.Error) {
	asked := &c.request.Topics[part]
	if e := c.session.conn.Allow(proto.ResourceTopic, asked.Topic, proto.RightManage); e != nil {
		return 0, e
	}
	m := &proto.CreateTopicRequest{Name: asked.Topic, ValidateOnly: c.request.ValidateOnly,
		TimeoutMs: uint32(max(c.request.TimeoutMillis, 0))}
	switch {
	case len(asked.ReplicaAssignment) > 0:
		for _, assigned := range asked.ReplicaAssignment {
			if !c.session.everyNode(assigned.Replicas) {
				return 0, errReplicaAssignment
			}
		}
		asked.NumPartitions = int32(len(asked.ReplicaAssignment))
		asked.ReplicationFactor = int16(len(asked.ReplicaAssignment[0].Replicas))
	case asked.NumPartitions == 0 || asked.NumPartitions < -1:
		return 0, proto.CodeInvalidPartitionCount.Errorf(
			"invalid number of partitions %d: must be at least 1, or -1 for the broker's default",
			asked.NumPartitions)
	case asked.ReplicationFactor == 0 || asked.ReplicationFactor < -1:
		return 0, proto.CodeInvalidReplicationFactor.Errorf(
			"invalid replication factor %d: must be at least 1, or -1 for the broker's default",
			asked.ReplicationFactor)
	}
	factor := int(max(asked.ReplicationFactor, 0))
	if len(asked.ReplicaAssignment) == 0 {
		factor = c.session.promotedFactor(factor)
	}
	m.Partitions, m.Replicas = uint32(max(asked.NumPartitions, 0)), uint16(factor)
	if factor == 0 {
		factor = c.session.replicasOf(&core.Topic{Replicas: c.session.reactor.settings.ReplicasDefault})
	}
	if len(asked.Configs) > settingsPerTopicMax {
		return 0, errTooManySettings
	}
	for _, config := range asked.Configs {
		if config.Value == nil {
			continue // the default
		}
		entries, e := storedSettings(config.Name, *config.Value, factor,
			c.session.reactor.View().Level())
		if e != nil {
			return 0, e
		}
		m.Configs = append(m.Configs, entries...)
	}
	c.settings[part] = m.Configs
	if e := c.session.conn.AllowSettings(m.Configs); e != nil {
		return 0, e
	}
	return c.session.admin(q, m)
}

func (c *topicsCreated) done(part int, a *mail.Answer, e *proto.Error) {
	t := &c.response.Topics[part]
	if e != nil {
		t.ErrorCode, t.ErrorMessage = int16(codeOf(e)), &e.Text
		t.NumPartitions, t.ReplicationFactor = -1, -1
		return
	}
	made, ok := a.Body.(*proto.CreateTopicResponse)
	core.Assert(ok, "the response to creating a topic must describe the topic")
	t.TopicID, t.NumPartitions, t.ReplicationFactor = made.TopicID, int32(made.Partitions),
		int16(made.Replicas)
	c.session.reactor.Refresh()
	if topic := c.session.reactor.View().TopicByID(made.TopicID); topic != nil {
		for _, config := range topicConfigs(topic, c.session.replicasOf(topic)) {
			t.Configs = append(t.Configs, kmsg.CreateTopicsResponseTopicConfig{Name: config.Name,
				Value: config.Value, ReadOnly: config.ReadOnly, Source: int8(config.Source)})
		}
	}
	if !c.request.ValidateOnly {
		c.session.logChange("a topic was created", "topic", t.Topic, "partitions",
			made.Partitions, "replicas", made.Replicas)
		c.session.warnOfTwoReplicas(t.Topic, int(made.Replicas))
		c.session.warnOfBatchLimit(t.Topic, c.settings[part])
	}
}

func (c *topicsCreated) finish() kmsg.Response { return c.response }

// deleteTopics handles DeleteTopics, with one part per topic.
func (s *session) deleteTopics(m *kmsg.DeleteTopicsRequest) {
	d := &topicsDeleted{session: s, timeout: m.TimeoutMillis,
		response: kmsg.NewPtrDeleteTopicsResponse()}
	d.response.Topics = []kmsg.DeleteTopicsResponseTopic{}
	add := func(name *string, id core.TopicID) {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID = name, id
		d.response.Topics = append(d.response.Topics, t)
	}
	for i := range m.TopicNames {
		add(&m.TopicNames[i], core.TopicID{})
	}
	for i := range m.Topics {
		add(m.Topics[i].Topic, m.Topics[i].TopicID)
	}
	s.scatter(len(d.response.Topics), d)
}

type topicsDeleted struct {
	session  *session
	timeout  int32
	response *kmsg.DeleteTopicsResponse
}

func (d *topicsDeleted) build(part int, q *mail.Request) (core.ShardID, *proto.Error) {
	t := &d.response.Topics[part]
	var topic judged
	if t.TopicID != (core.TopicID{}) {
		topic = d.session.topicByID(t.TopicID, proto.RightManage)
	} else {
		topic = d.session.topic(textOf(t.Topic), proto.RightManage)
	}
	if topic.err != nil {
		return 0, topic.err
	}
	t.Topic = &topic.Name
	return d.session.admin(q,
		&proto.DeleteTopicRequest{TopicID: topic.ID, TimeoutMs: uint32(max(d.timeout, 0))})
}

func (d *topicsDeleted) done(part int, a *mail.Answer, e *proto.Error) {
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

func (d *topicsDeleted) finish() kmsg.Response { return d.response }
