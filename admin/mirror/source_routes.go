package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// readRoutes returns the source's dead-letter topics, including those of topics and groups that are not selected.
func (m *Mirror) readRoutes(ctx context.Context, broker int32) (routes access.DeadLetterTopics, _ error) {
	var response proto.DescribeBrokerResponse
	err := m.describeSource(ctx, broker, &proto.DescribeBrokerRequest{Report: proto.KafkaDeadLetterReport}, &response)
	if errors.Is(err, proto.ErrNotAllowed) {
		routes, err = m.describeRoutes(ctx, &Options{})
	} else if err == nil {
		err = json.Unmarshal(response.Document, &routes)
	}
	if err != nil {
		return routes, fmt.Errorf("cannot read the source's dead-letter topics: %w", err)
	}
	return routes, nil
}

// describeRoutes is like readRoutes, but finds only the selected topics and groups that this user may describe.
func (m *Mirror) describeRoutes(ctx context.Context, selected *Options) (access.DeadLetterTopics, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	routes := access.NewDeadLetterTopics()
	topics, err := m.source.topics(ctx, selected)
	if err != nil {
		return routes, err
	}
	groups, err := m.source.groups(ctx, selected.Groups)
	if err != nil {
		return routes, err
	}
	var resources []kmsg.DescribeConfigsRequestResource
	add := func(kind kmsg.ConfigResourceType, name string, keys ...string) {
		resources = append(resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
	}
	for _, t := range topics {
		add(kmsg.ConfigResourceTypeTopic, t.name, keyDeadLetter, keyFormer)
	}
	for _, g := range groups {
		if g.queue { // the source rejects a list that looks like an old mirror's
			add(kmsg.ConfigResourceTypeGroupConfig, g.name, core.QueueGroupKeyNames()...)
		}
	}
	for chunk := range slices.Chunk(resources, groupsPerRequestMax) {
		response, err := (&kmsg.DescribeConfigsRequest{Resources: chunk}).RequestWith(ctx, m.source.client)
		if err != nil {
			return routes, err
		}
		for _, r := range response.Resources {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil && !lasting(err) { // it may be hidden from this user
				return routes, fmt.Errorf("%s: %w", core.Quote(r.ResourceName), err)
			}
			for _, c := range r.Configs {
				switch {
				case c.Value == nil || *c.Value == "" || *c.Value == core.FollowTopic:
				case c.Name == keyFormer:
					routes.Former[r.ResourceName] = *c.Value
				case c.Name != keyDeadLetter:
				case r.ResourceType == kmsg.ConfigResourceTypeTopic:
					routes.Topics[r.ResourceName] = *c.Value
				default:
					routes.Groups[r.ResourceName] = *c.Value
				}
			}
		}
	}
	return routes, nil
}
