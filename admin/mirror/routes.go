package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// findExposures returns the selected topics that lack an inherited deny at the destination, each with a principal that
// can read it. If repair is set, it first copies the routes that it may. With an error, the result is incomplete.
func (m *Mirror) findExposures(ctx context.Context, routes deniedRoutes, repair bool) (map[string]string, error) {
	var mu sync.Mutex
	compare := func(source map[string]string, here func(context.Context, string, string, bool) (string, error)) (map[string]string, error) {
		targets := map[string]string{}
		return targets, inParallel(parallelMax, slices.Collect(maps.Keys(source)), func(name string) error {
			ctx, cancel := m.request(ctx)
			defer cancel()
			target, err := here(ctx, name, source[name], repair)
			if errors.Is(err, pulsemq.ErrUnknownTopic) || lasting(err) {
				err = nil // the route counts as missing, which is a problem only if it exposes a topic
			} else if err != nil {
				target = source[name]
			}
			mu.Lock()
			defer mu.Unlock()
			targets[name] = target
			return err
		})
	}
	topics, topicsErr := compare(routes.Topics, m.topicRoute)
	groups, groupsErr := compare(routes.Groups, m.groupRoute)
	former, formerErr := compare(routes.Former, m.formerSources)
	exposed := spec.Exposures(routes.readers, routes.DeadLetterTopics, access.DeadLetterTopics{Topics: topics, Groups: groups, Former: former})
	maps.DeleteFunc(exposed, func(topic, _ string) bool { return !m.options.Topics.Has(topic) })
	return exposed, cmp.Or(topicsErr, groupsErr, formerErr)
}

// topicRoute returns a topic's dead-letter topic at the destination. If repair is set, it first gives a mirror the
// wanted one, unless the operator has chosen another.
func (m *Mirror) topicRoute(ctx context.Context, name, wanted string, repair bool) (string, error) {
	d, err := m.admin.DescribeTopic(ctx, name)
	current := setting(&d, keyDeadLetter).Value
	if err != nil || current == wanted || !repair {
		return current, err
	}
	m.mu.Lock()
	t := m.topics[name]
	m.mu.Unlock()
	_, chosen := m.options.Config[keyDeadLetter]
	stored := storedIn(&d)
	if t == nil || t.id != d.ID || !m.isMirroring(t) || stateOf(&d) != StateMirroring || isDemoted(&d) ||
		chosen || slices.Contains(stored.own, keyDeadLetter) || m.mode != modeRun && !stored.hasChoices {
		return current, nil
	}
	if err := m.alterSettings(ctx, name, map[string]string{keyDeadLetter: wanted}, false); err != nil {
		return current, err
	}
	t.stale.Store(true) // a round may have read an older value at the same time, or a newer one
	return wanted, nil
}

// formerSources is like topicRoute for the routes that have ended at the source.
func (m *Mirror) formerSources(ctx context.Context, name, wanted string, repair bool) (string, error) {
	d, err := m.admin.DescribeTopic(ctx, name)
	current, both := setting(&d, keyFormer).Value, withFormerSources(&d, wanted)
	if err != nil || current == both || !repair || !m.options.Topics.Has(name) || stateOf(&d) != StateMirroring || isDemoted(&d) {
		return current, err
	}
	if err := m.alterSettings(ctx, name, map[string]string{keyFormer: both}, false); err != nil {
		return current, err
	}
	return both, nil
}

// groupRoute is like topicRoute for a queue group's own dead-letter topic.
func (m *Mirror) groupRoute(ctx context.Context, name, wanted string, repair bool) (current string, _ error) {
	entries, err := m.admin.QueueConfig(ctx, name)
	for _, e := range entries {
		if e.Key == keyDeadLetter && e.Value != core.FollowTopic {
			current = e.Value
		}
	}
	if err != nil || current == wanted || !repair || !m.options.Groups.Has(name) {
		return current, err
	}
	if follows, err := m.followsGroup(ctx, name, wanted); !follows {
		return current, err
	}
	if err := m.alterQueue(ctx, name, map[string]string{keyDeadLetter: wanted}); err != nil {
		return current, err
	}
	return wanted, nil
}

// followsGroup reports whether the mirror may give a selected queue group a dead-letter topic. That is so if it copies
// the group, or, with Options.Users, if neither cluster uses the group and the dead-letter topic is a mirror.
func (m *Mirror) followsGroup(ctx context.Context, name, target string) (bool, error) {
	g := &sourceGroup{name: name, queue: true}
	if m.source.readCommits(ctx, []*sourceGroup{g}, false, nil); g.err != nil {
		return false, g.err
	}
	if len(g.commits) == 0 && m.options.Users {
		if _, err := m.admin.DescribeGroup(ctx, name); !errors.Is(err, pulsemq.ErrUnknownGroup) {
			return false, err
		}
		d, err := m.admin.DescribeTopic(ctx, target)
		return err == nil && stateOf(&d) == StateMirroring && !isDemoted(&d), err
	}
	topics := map[string]*topic{}
	for _, t := range m.mirroringTopics() {
		topics[t.name] = t
	}
	mirrored := map[partitionKey]commit{} // one entry for each topic
	for key := range g.commits {
		if topics[key.topic] != nil {
			mirrored[partitionKey{topic: key.topic}] = commit{}
		}
	}
	confirm := func(name string) ([]pulsemq.PartitionDescription, error) { return m.confirmMirror(ctx, topics[name]) }
	return len(mirrored) > 0 && m.mayChange(ctx, name, mirrored, confirm), nil
}
