package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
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
	var mu sync.Mutex
	var failed error
	found := map[string]*DeadLetterTopic{}
	descriptions := map[string][]pulsemq.PartitionDescription{}
	var work sync.WaitGroup
	room := make(chan struct{}, describersMax)
	for topic, err := range a.Topics(ctx) {
		if err != nil {
			work.Wait()
			return nil, err
		}
		room <- struct{}{}
		work.Go(func() {
			defer func() { <-room }()
			d, err := a.DescribeTopic(ctx, topic.Name)
			mu.Lock()
			defer mu.Unlock()
			if errors.Is(err, pulsemq.ErrUnknownTopic) {
				return // it was just deleted
			}
			if err != nil {
				failed = errors.Join(failed, err)
				return
			}
			descriptions[topic.Name] = d.Partitions
			if name := settingOf(&d, "dead.letter.topic"); name != "" {
				if found[name] == nil {
					found[name] = &DeadLetterTopic{Topic: name}
				}
				found[name].Sources = append(found[name].Sources, topic.Name)
			}
		})
	}
	work.Wait()
	if failed != nil {
		return nil, failed
	}
	if err := addGroupTargets(ctx, a, found, descriptions); err != nil {
		return nil, err
	}
	var all []*DeadLetterTopic
	for name, d := range found {
		slices.Sort(d.Sources)
		partitions := descriptions[name]
		if slices.ContainsFunc(partitions, unavailable) {
			var err error
			if partitions, err = partitionsOf(ctx, a, name, AllPartitions); err != nil {
				return nil, err
			}
		}
		if err := d.setPartitions(partitions); err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b *DeadLetterTopic) int {
		return strings.Compare(a.Topic, b.Topic)
	})
	return all, nil
}

func unavailable(p pulsemq.PartitionDescription) bool { return p.Err != nil }

func (d *DeadLetterTopic) setPartitions(partitions []pulsemq.PartitionDescription) error {
	d.Partitions = partitions
	for _, p := range partitions {
		if p.Err != nil {
			return fmt.Errorf("topic %s partition %d: %w", d.Topic, p.Number, p.Err)
		}
		d.Records += p.HighWatermark - p.LogStartOffset
	}
	return nil
}

func settingOf(d *pulsemq.TopicDescription, key string) string {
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
