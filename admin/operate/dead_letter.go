package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// DeadLetterTopic is a topic that other topics or queue groups use for dead-lettered messages.
type DeadLetterTopic struct {
	Topic   string   `json:"topic"`
	Sources []string `json:"sources"`
	Records int64    `json:"records"` // offsets from the log's start to its end

	Partitions []pulsemq.PartitionDescription `json:"-"`
}

// describersMax limits the topics that are described concurrently.
const describersMax = 16

// DeadLetterTopics returns the dead-letter topics, sorted by name.
func DeadLetterTopics(ctx context.Context, a *pulsemq.Admin) ([]*DeadLetterTopic, error) {
	topics, err := a.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	found := map[string]*DeadLetterTopic{}
	descriptions := map[string][]pulsemq.PartitionDescription{}
	targets, errs := InParallel(topics, func(t pulsemq.Topic) (string, error) {
		d, err := a.DescribeTopic(ctx, t.Name)
		if errors.Is(err, pulsemq.ErrUnknownTopic) {
			return "", nil // it was just deleted
		}
		mu.Lock()
		defer mu.Unlock()
		descriptions[t.Name] = d.Partitions
		return SettingOf(&d, proto.TopicConfigDeadLetterTopic), err
	})
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	for i, target := range targets {
		if target != "" {
			found[target] = cmp.Or(found[target], &DeadLetterTopic{Topic: target})
			found[target].Sources = append(found[target].Sources, topics[i].Name)
		}
	}
	if err := addGroupTargets(ctx, a, found, descriptions); err != nil {
		return nil, err
	}
	var all []*DeadLetterTopic
	for _, d := range byName(found) {
		slices.Sort(d.Sources)
		d.Partitions = descriptions[d.Topic]
		if slices.ContainsFunc(d.Partitions, unavailable) {
			if d.Partitions, err = partitionsOf(ctx, a, d.Topic, AllPartitions); err != nil {
				return nil, err
			}
		}
		for _, p := range d.Partitions {
			d.Records += p.HighWatermark - p.LogStartOffset
		}
		all = append(all, d)
	}
	return all, nil
}

func unavailable(p pulsemq.PartitionDescription) bool { return p.Err != nil }

// SettingOf returns the value of a topic's setting, or "" if the broker doesn't know it.
func SettingOf(d *pulsemq.TopicDescription, key string) string {
	for _, c := range d.Config {
		if c.Key == key {
			return c.Value
		}
	}
	return ""
}

// ErrNoDeadLetters means that no topic or queue group uses this topic for dead letters, so its records
// are ordinary data.
var ErrNoDeadLetters = errors.New("is not a dead-letter topic (no topic's dead.letter.topic setting refers to it, and no queue group's)")

// Purge counts the messages in a dead-letter topic, and deletes them if execute is set.
func Purge(ctx context.Context, a *pulsemq.Admin, topic string, execute bool) (int64, error) {
	if _, err := a.DescribeTopic(ctx, topic); err != nil {
		return 0, err
	}
	all, err := DeadLetterTopics(ctx, a)
	if err != nil {
		return 0, err
	}
	if !slices.ContainsFunc(all, func(d *DeadLetterTopic) bool { return d.Topic == topic }) {
		return 0, fmt.Errorf("topic %s %w", topic, ErrNoDeadLetters)
	}
	moves, err := Trim(ctx, a, topic, AllPartitions, End, execute)
	return Distance(moves), err
}
