package spec

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Export returns the topics, schedules and queue groups that the caller may see, without their defaults.
// It spells queues as topics and groups.
func (t Target) Export(ctx context.Context) (Cluster, error) {
	all := func(string) bool { return true }
	s, err := t.read(ctx, scope{all, all, all, all, all})
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{Topics: map[string]Topic{}, Groups: map[string]Group{}}
	defaultReplicas := t.defaultReplicas(ctx)
	for name, actual := range s.topics {
		delete(actual.own, proto.TopicConfigDeadLetterFormerSources) // it describes the messages, which a file lacks
		topic := Topic{Partitions: &actual.partitions, Config: actual.own, Schedules: map[string]Schedule{}}
		if actual.replicas != defaultReplicas {
			topic.Replicas = &actual.replicas
		}
		for _, schedule := range actual.schedules {
			topic.Schedules[schedule.Name] = scheduleOf(schedule)
		}
		c.Topics[name] = topic
	}
	for name, actual := range s.groups {
		if len(actual.topics)+len(actual.own) > 0 {
			c.Groups[name] = Group{Topics: actual.topics, Config: actual.own}
		}
	}
	return c, nil
}

// defaultReplicas returns the replication factor that a new topic would get, or 0 if the caller may not
// create one. A file that leaves the default out fits clusters of any size.
func (t Target) defaultReplicas(ctx context.Context) uint16 {
	created, _ := within(ctx, t, func(ctx context.Context) (pulsemq.TopicCreated, error) {
		return t.Admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: "pulsectl-export-dry-run", Partitions: 1, ValidateOnly: true})
	})
	return created.Replicas
}
