package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// topicsPerRequestMax limits the names in a metadata request.
const topicsPerRequestMax = 500

var errNotPulseMQ = permanent{errors.New("the source must be PulseMQ")}

// export sends a native request to the Kafka port of one of PulseMQ's brokers.
func (s *Source) export(ctx context.Context, broker int32, request, response proto.Message) error {
	carrier := kmsg.NewPtrListOffsetsRequest()
	carrier.UnknownTags.Set(proto.KafkaExportTag, request.AppendTo([]byte{byte(request.Command())}))
	received, err := s.client.Broker(int(broker)).RetriableRequest(ctx, carrier)
	if err != nil {
		return err
	}
	err = errNotPulseMQ
	received.(*kmsg.ListOffsetsResponse).UnknownTags.Each(func(tag uint32, value []byte) {
		switch {
		case tag != proto.KafkaExportTag || len(value) == 0:
		case proto.Command(value[0]) == proto.CommandError:
			rejection := new(proto.Error)
			if err = rejection.Decode(value[1:]); err == nil {
				err = rejection
			}
		default:
			err = response.Decode(value[1:])
		}
	})
	return err
}

// location is where a partition is at the source.
type location struct {
	id     pulsemq.TopicID
	number uint32
	broker int32
}

// scheduleTopics finds the schedule topics of those topics that have one.
func (s *Source) scheduleTopics(ctx context.Context, topics []*topic) (map[string]location, error) {
	found := map[string]location{}
	for chunk := range slices.Chunk(topics, topicsPerRequestMax) {
		request := kmsg.NewPtrMetadataRequest()
		for _, t := range chunk {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: new(proto.ScheduleTopic(t.name))})
		}
		response, err := request.RequestWith(ctx, s.client)
		if err != nil {
			return nil, err
		}
		for _, t := range response.Topics {
			switch err := kerr.ErrorForCode(t.ErrorCode); {
			case errors.Is(err, kerr.UnknownTopicOrPartition):
			case err != nil:
				return nil, fmt.Errorf("cannot find the source's scheduled messages: %w", err)
			case t.Topic != nil && len(t.Partitions) == 1:
				name, _ := proto.ScheduledFor(*t.Topic)
				found[name] = location{id: t.TopicID, broker: t.Partitions[0].Leader}
			}
		}
	}
	return found, nil
}
