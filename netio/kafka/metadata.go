package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func (s *session) metadata(m *kmsg.MetadataRequest) {
	m.Topics = distinct(m.Topics, func(t kmsg.MetadataRequestTopic) string {
		if byID(&t) {
			return string(t.TopicID[:])
		}
		return *t.Topic
	})
	concerns := func(matches func(*core.TopicPartition) bool) (found bool) {
		s.eachRequestedTopic(m, func(t *core.Topic) {
			if !found && s.canSee(t.Name) {
				for i := range t.Partitions {
					found = found || matches(&t.Partitions[i])
				}
			}
		})
		return found
	}
	missing := func() bool {
		found := 0
		s.eachRequestedTopic(m, func(t *core.Topic) {
			if s.canSee(t.Name) { // the outcome must not reveal a hidden topic
				found++
			}
		})
		return found < len(m.Topics)
	}
	s.afterFailover(concerns, missing, func() { s.serveMetadata(m) })
}

// serveMetadata responds from the View. It first creates missing topics if both the client and
// topics.auto-create allow that.
func (s *session) serveMetadata(m *kmsg.MetadataRequest) {
	var missing []string
	if m.Version < 4 || m.AllowAutoTopicCreation {
		for i := range m.Topics {
			switch name := m.Topics[i].Topic; {
			case name == nil || core.TopicNameProblem(*name) != "" ||
				s.reactor.View().TopicByName(*name) != nil:
			case !s.reactor.settings.AutoCreate:
				s.logMissingTopic(*name)
			case s.conn.May(proto.ResourceTopic, *name, access.Create) && s.canSee(*name):
				missing = append(missing, *name)
			}
		}
	}
	if len(missing) == 0 {
		s.respond(s.metadataResponse(m))
		return
	}
	p := &plan{session: s}
	p.admin(&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: missing},
		func(*mail.Response, *proto.Error) { s.reactor.Refresh() }) // the View shows the outcome
	p.next(func() { s.respond(s.metadataResponse(m)) })
}

// metadataResponse builds the response to a Metadata request.
func (s *session) metadataResponse(m *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	response := kmsg.NewPtrMetadataResponse()
	response.ClusterID = new(s.reactor.View().ClusterID())
	response.ControllerID, response.Brokers = s.controllerID(), s.brokers()
	if wantsAllTopics(m) {
		s.eachTopic(func(t *core.Topic) {
			response.Topics = append(response.Topics, s.describe(t, response.Brokers))
		})
	}
	for i := range m.Topics {
		response.Topics = append(response.Topics, s.describeRequested(&m.Topics[i], response.Brokers))
	}
	response.Brokers = s.brokersForMetadata(m)
	for i := range response.Topics {
		if t := &response.Topics[i]; t.ErrorCode == 0 {
			t.AuthorizedOperations = s.operations(m.IncludeTopicAuthorizedOperations,
				proto.ResourceTopic, *t.Topic)
		}
	}
	response.AuthorizedOperations = s.operations(m.IncludeClusterAuthorizedOperations,
		proto.ResourceCluster, "")
	return response
}

func wantsAllTopics(m *kmsg.MetadataRequest) bool {
	return m.Topics == nil || m.Version == 0 && len(m.Topics) == 0
}

// eachTopic visits the non-reserved topics that the client may see, in name order.
func (s *session) eachTopic(visit func(*core.Topic)) {
	s.reactor.View().TopicsAfter("", func(t *core.Topic) bool {
		if !core.TopicReserved(t.Name) && s.canSee(t.Name) {
			visit(t)
		}
		return true
	})
}

// eachRequestedTopic visits the existing topics that a request asks for. It doesn't authorize those that
// the request lists.
func (s *session) eachRequestedTopic(m *kmsg.MetadataRequest, visit func(*core.Topic)) {
	if wantsAllTopics(m) {
		s.eachTopic(visit)
	}
	for i := range m.Topics {
		var topic *core.Topic
		if t := &m.Topics[i]; byID(t) {
			topic = s.reactor.View().TopicByID(t.TopicID)
		} else {
			topic = s.reactor.View().TopicByName(*t.Topic)
		}
		if topic != nil {
			visit(topic)
		}
	}
}

// byID reports whether a topic is requested by ID. The Java client sends an empty name with an ID.
func byID(requested *kmsg.MetadataRequestTopic) bool {
	return requested.Topic == nil || *requested.Topic == "" && requested.TopicID != core.TopicID{}
}

// describeRequested returns a requested topic's metadata, or its error.
func (s *session) describeRequested(requested *kmsg.MetadataRequestTopic,
	brokers []kmsg.MetadataResponseBroker) kmsg.MetadataResponseTopic {
	var topic authorizedTopic
	switch problem := core.TopicNameProblem(textOf(requested.Topic)); {
	case byID(requested):
		topic = s.topicByID(requested.TopicID, proto.RightSee)
	case problem != "" && !core.TopicReserved(*requested.Topic):
		topic.err = &proto.Error{Code: proto.CodeInvalidName, Text: problem}
	default:
		topic = s.topic(*requested.Topic, proto.RightSee)
	}
	if topic.err == nil {
		return s.describe(topic.Topic, brokers)
	}
	unknown := kmsg.NewMetadataResponseTopic()
	unknown.Topic, unknown.TopicID, unknown.ErrorCode = requested.Topic, requested.TopicID,
		int16(codeOf(topic.err))
	if topic.err.Code == proto.CodeUnknownTopic && s.reactor.OthersKnowBetter() {
		unknown.ErrorCode = int16(codeLeaderNotAvailable) // as for a topic that is being created
	}
	return unknown
}

// describe returns a topic's metadata. Replicas on nodes that are not in brokers are offline.
func (s *session) describe(t *core.Topic,
	brokers []kmsg.MetadataResponseBroker) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.Topic, topic.TopicID, topic.IsInternal = &t.Name, t.ID, core.TopicReserved(t.Name)
	topic.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i := range t.Partitions {
		p, ours := &topic.Partitions[i], &t.Partitions[i]
		p.Partition, p.Leader, p.LeaderEpoch = int32(i), int32(ours.Leader),
			int32(ours.LeaderEpoch)
		p.Replicas = s.orderedReplicas(ours)
		for _, id := range p.Replicas {
			if !slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool {
				return b.NodeID == id
			}) {
				p.OfflineReplicas = append(p.OfflineReplicas, id)
			} else if id == p.Leader ||
				!slices.Contains(s.reactor.lagging[ours.ID], core.NodeID(id)) {
				p.ISR = append(p.ISR, id)
			}
		}
		if !slices.Contains(p.ISR, p.Leader) || s.reactor.mayBeDeposed(ours) {
			p.Leader, p.ErrorCode = -1, int16(codeLeaderNotAvailable)
		}
	}
	return topic
}
