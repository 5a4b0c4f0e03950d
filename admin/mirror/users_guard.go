package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A copy of users deletes those that the source lacks, so it must come from the right source and go to a cluster
// that is not in use. The destination doesn't store where its users came from. Its topics are the evidence instead.

var errNoMirrorYet = errors.New("users are copied once the destination has a mirror topic")

// promotedError means that applications may be using the destination.
type promotedError struct{ topic string }

func (e promotedError) Error() string {
	return fmt.Sprintf("they are no longer copied, because topic %s has been promoted; if that topic is unrelated, restart the mirror with --exclude-topic",
		core.Quote(e.topic))
}

// knownPromotion returns a promotedError if the rounds have seen a promoted topic.
func (m *Mirror) knownPromotion() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.topics {
		if t.state == StatePromoted {
			return promotedError{t.name}
		}
	}
	return nil
}

// destinationTopics describes the topics that are not excluded, even if they are not selected. It fails with a
// promotedError if one of them has been promoted.
func (m *Mirror) destinationTopics(ctx context.Context) (map[string]*pulsemq.TopicDescription, error) {
	listed, err := within(ctx, m, m.admin.ListTopics)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	topics := map[string]*pulsemq.TopicDescription{}
	err = inParallel(parallelMax, listed, func(t pulsemq.Topic) error {
		if m.options.Topics.excludes(t.Name) || core.TopicReserved(t.Name) {
			return nil
		}
		d, err := within(ctx, m, func(ctx context.Context) (pulsemq.TopicDescription, error) { return m.admin.DescribeTopic(ctx, t.Name) })
		switch {
		case errors.Is(err, pulsemq.ErrUnknownTopic):
			return nil
		case err != nil:
			return err
		case stateOf(&d) == StatePromoted:
			return promotedError{t.Name}
		}
		mu.Lock()
		defer mu.Unlock()
		topics[t.Name] = &d
		return nil
	})
	return topics, err
}

// confirmStandby returns an error unless the destination mirrors this source, and no other. A source that has been
// rebuilt lacks the mirrored topics. One that has been restored lacks their newest messages.
func (m *Mirror) confirmStandby(ctx context.Context) error {
	here, err := m.destinationTopics(ctx)
	if err != nil {
		return err
	}
	listed, err := within(ctx, m, func(ctx context.Context) ([]sourceTopic, error) { return m.source.topics(ctx, &Options{}) })
	if err != nil {
		return err
	}
	sources := map[string]sourceTopic{}
	for _, t := range listed {
		sources[t.name] = t
	}
	doubt := func(topic, reason string) error {
		return permanent{fmt.Errorf("the source may not be this standby's, because topic %s %s; check --from, and then use --exclude-topic, or back up the topic and delete it at the destination",
			core.Quote(topic), reason)}
	}
	ends := map[partitionKey]int64{}
	for _, name := range slices.Sorted(maps.Keys(here)) {
		d := here[name]
		source, exists := sources[name]
		switch id := storedIn(d).sourceID; {
		case stateOf(d) != StateMirroring:
			if exists && m.options.Topics.Has(name) {
				return doubt(name, "is an ordinary topic at the destination")
			}
		case isDemoted(d): // it has its own ID as the source's
			return m.demotedError(name)
		case !exists || id != "" && id != source.id.String():
			return doubt(name, "is missing or has been recreated at the source")
		default:
			for i, p := range d.Partitions {
				ends[partitionKey{name, int32(i)}] = p.HighWatermark
			}
		}
	}
	if len(ends) == 0 {
		return errNoMirrorYet
	}
	// An offline partition is no evidence, and must not hold back a revocation.
	marks, _ := within(ctx, m, func(ctx context.Context) (map[partitionKey]int64, error) {
		return m.source.offsets(ctx, highWatermark, slices.Collect(maps.Keys(ends))...)
	})
	for key, mark := range marks {
		if mark < ends[key] {
			return doubt(key.topic, "has lost messages at the source")
		}
	}
	return nil
}

// demotedError says why the mirror has not continued a demoted topic. It is not permanent, so users are copied
// as soon as the obstacle is gone.
func (m *Mirror) demotedError(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	obstacle := "if the source lacks the topic or you don't want to mirror it, use --exclude-topic"
	if t := m.topics[name]; t != nil {
		obstacle = cmp.Or(errorText(cmp.Or(t.failure, t.problem)), obstacle)
	}
	return fmt.Errorf("users are copied once the mirror has continued the demoted topic %s: %s", core.Quote(name), obstacle)
}

// checkNotEmpty rejects a first copy that deletes principals if the source has only administrators, as a new
// cluster does.
func checkNotEmpty(source *access.Policy, plan *spec.AccessPlan) error {
	administrators := spec.Administrators(source)
	isOrdinary := func(e *access.Entry) bool { return !access.BuiltIn(e.Name) && !slices.Contains(administrators, e.Name) }
	deleted := slices.IndexFunc(plan.Changes, func(c proto.AccessChange) bool { return c.Op == proto.AccessOpDelete })
	if deleted < 0 || slices.ContainsFunc(source.Entries(), isOrdinary) {
		return nil
	}
	return fmt.Errorf("the source has only administrators, so a copy would delete %s and all other principals; check --from, or delete them at the destination",
		plan.Changes[deleted].Principal)
}
