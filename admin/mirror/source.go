package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// partitionKey identifies a partition in both clusters.
type partitionKey struct {
	topic  string
	number int32
}

// sourceTopic is a topic as the source's metadata describes it.
type sourceTopic struct {
	name     string
	id       pulsemq.TopicID // zero before Kafka 2.8
	leaders  []leader        // by partition
	replicas int
	err      error
}

// leader is a partition's leader at the source. Its broker is -1 if there is none.
type leader struct {
	broker, epoch int32
	// staleEpoch is set before Kafka 2.4, whose metadata can have an old epoch during a reassignment.
	staleEpoch bool
}

// fencingEpoch returns the epoch for a fetch request.
func (l leader) fencingEpoch() int32 {
	if l.staleEpoch {
		return -1
	}
	return l.epoch
}

// topics returns the selected topics, except the source's internal ones.
func (s *Source) topics(ctx context.Context, o *Options) ([]sourceTopic, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.client)
	if err != nil {
		return nil, s.explain(err)
	}
	if response.Version < 4 { // a request for one topic would create it
		return nil, errors.New("the source must be Kafka 0.11 or later")
	}
	if id := response.ClusterID; id != nil && *id != "" && *id == o.ClusterID {
		return nil, fmt.Errorf("the source and the destination are the same cluster (ID %s); give the source in --from and the destination in --brokers", *id)
	}
	var topics []sourceTopic
	for _, t := range response.Topics {
		if t.Topic == nil || t.IsInternal || core.TopicReserved(*t.Topic) || !o.Topics.Has(*t.Topic) {
			continue
		}
		topic := sourceTopic{name: *t.Topic, id: t.TopicID, err: kerr.ErrorForCode(t.ErrorCode),
			leaders: make([]leader, len(t.Partitions))}
		for _, p := range t.Partitions {
			if p.Partition < 0 || int(p.Partition) >= len(topic.leaders) {
				topic.err = errors.New("the source's metadata lists only some of the topic's partitions")
				break
			}
			topic.leaders[p.Partition] = leader{p.Leader, p.LeaderEpoch, response.Version < 9}
			topic.replicas = max(topic.replicas, len(p.Replicas))
		}
		if topic.err == nil && len(topic.leaders) == 0 {
			topic.err = kerr.LeaderNotAvailable
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// settings returns a topic's effective settings.
func (s *Source) settings(ctx context.Context, topic string) (map[string]string, error) {
	settings, err := s.describeConfigs(ctx, kmsg.DescribeConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic})
	if err != nil {
		return nil, fmt.Errorf("cannot read the topic's settings at the source (DescribeConfigs): %w", err)
	}
	if _, has := settings[keyDeadLetter]; has {
		if err := s.notePulseMQ(ctx); err != nil {
			return nil, err
		}
	}
	return settings, nil
}

// notePulseMQ records that the source is PulseMQ, unless it is too old to export all of its state.
func (s *Source) notePulseMQ(ctx context.Context) error {
	if s.isPulseMQ.Load() {
		return nil
	}
	request := &kmsg.ApiVersionsRequest{ClientSoftwareName: clientName, ClientSoftwareVersion: core.Release, NodeID: -1}
	response, err := request.RequestWith(ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return err
	}
	if response.FinalizedFeaturesEpoch < int64(core.LevelFloor) { // PulseMQ reports its feature level there
		return permanent{fmt.Errorf("the source: %w", pulsemq.ErrBrokerTooOld)}
	}
	s.isPulseMQ.Store(true)
	return nil
}

// identifySource finds out whether the source is PulseMQ, from the settings of any topic, even an unselected one.
func (m *Mirror) identifySource(ctx context.Context) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	topics, err := m.source.topics(ctx, &Options{})
	if err != nil {
		return err
	}
	err = errors.New("it lists no topic")
	for i := 0; i < len(topics) && err != nil; i++ {
		_, err = m.source.settings(ctx, topics[i].name)
	}
	return err
}

func (s *Source) describeConfigs(ctx context.Context, resource kmsg.DescribeConfigsRequestResource) (map[string]string, error) {
	settings, err := s.describeResource(ctx, resource)
	return settings.values(), err
}

func (s *Source) describeResource(ctx context.Context, resource kmsg.DescribeConfigsRequestResource) (sourceSettings, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{resource}
	response, err := request.RequestWith(ctx, s.client)
	if err == nil && len(response.Resources) != 1 {
		err = fmt.Errorf("the response describes %d resources", len(response.Resources))
	}
	if err == nil {
		err = kerr.ErrorForCode(response.Resources[0].ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	settings := sourceSettings{}
	for _, c := range response.Resources[0].Configs {
		settings[c.Name] = c
	}
	return settings, nil
}

// bound selects the offset that Source.offsets returns.
type bound struct {
	timestamp int64
	isolation int8
	optional  bool // a partition may have no such offset, and then gets -1
}

const readCommitted = 1

var (
	logStart      = bound{timestamp: -2}
	highWatermark = bound{timestamp: -1}
	stableOffset  = bound{timestamp: -1, isolation: readCommitted}
)

// offsets looks up one offset in each partition. With an error, it still returns those that it found.
func (s *Source) offsets(ctx context.Context, b bound, keys ...partitionKey) (map[partitionKey]int64, error) {
	found := map[partitionKey]int64{}
	if len(keys) == 0 {
		return found, nil
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = b.isolation
	index := map[string]int{}
	for _, key := range keys {
		i, known := index[key.topic]
		if !known {
			i, index[key.topic] = len(request.Topics), len(request.Topics)
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: key.topic})
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = key.number, b.timestamp
		request.Topics[i].Partitions = append(request.Topics[i].Partitions, p)
	}
	failure := errors.New("the response has no offset for it")
	for _, shard := range s.client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			failure = shard.Err
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					failure = err
				} else if p.Offset >= 0 || b.optional {
					found[partitionKey{t.Topic, p.Partition}] = p.Offset
				}
			}
		}
	}
	for _, key := range keys {
		if _, ok := found[key]; !ok {
			return found, fmt.Errorf("cannot read the offsets of topic %s partition %d at the source: %w",
				core.Quote(key.topic), key.number, failure)
		}
	}
	return found, nil
}

// fetchByName is a fetch request in a version that has topic names. Kafka offers the newer versions even
// if its topics have no IDs, as with an inter.broker.protocol.version below 2.8.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

// fetch sends a fetch request to one broker. Unlike a consumer, it leaves the batches as they are.
func (s *Source) fetch(ctx context.Context, broker int32, request *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var sent kmsg.Request = request
	if slices.ContainsFunc(request.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		sent = fetchByName{request}
	}
	received, err := s.client.Broker(int(broker)).Request(ctx, sent)
	if err != nil {
		return nil, err
	}
	response := received.(*kmsg.FetchResponse)
	return response, kerr.ErrorForCode(response.ErrorCode)
}
