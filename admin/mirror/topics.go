package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// topic is a selected topic. If its state or one of its IDs changes, a new value replaces it, so the
// work that is still in progress for the old one has no effect on the new one.
type topic struct {
	name         string
	id, sourceID pulsemq.TopicID

	stale atomic.Bool // the destination's topic must be checked in the next round
	lossy atomic.Bool // compaction or a TTL removes records from the destination

	// Mirror.mu guards the rest.
	state      State
	problem    error
	partitions []*partition // only in StateMirroring
}

var (
	errOrdinary = errors.New("the destination already has an ordinary topic with this name; delete that topic, or exclude it with --exclude-topic")
	errDeleted  = errors.New("the source has no such topic, or does not let this user describe it")
)

// updateTopics reads the source's metadata, and checks the topics that have changed, or all if all is
// set. An error means that some topic may have partitions that are not running yet.
func (m *Mirror) updateTopics(ctx context.Context, all bool) error {
	request, cancel := m.request(ctx)
	sources, err := m.source.topics(request, &m.options)
	cancel()
	if err != nil {
		return err
	}
	listed := map[string]bool{}
	for _, s := range sources {
		listed[s.name] = true
	}
	for _, t := range m.sortedTopics() {
		switch {
		case listed[t.name] || t.problem == errDeleted || t.state == StatePromoted:
		case t.state == StateMirroring:
			m.replace(&topic{name: t.name, state: StateStopped, problem: errDeleted})
		default:
			m.mu.Lock()
			delete(m.topics, t.name)
			m.mu.Unlock()
		}
	}
	return inParallel(parallelMax, sources, func(s sourceTopic) error {
		err := s.err
		if err == nil && (all || m.changed(s)) {
			err = m.checkTopic(ctx, s)
		}
		m.updateLeaders(s)
		if err != nil {
			return fmt.Errorf("topic %s: %w", core.Quote(s.name), err)
		}
		return nil
	})
}

// changed reports whether a topic needs a check.
func (m *Mirror) changed(s sourceTopic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.topics[s.name]
	return t == nil || t.stale.Swap(false) || t.sourceID != s.id || t.problem == errDeleted ||
		t.state == StateMirroring && len(t.partitions) < len(s.leaders)
}

func (m *Mirror) updateLeaders(s sourceTopic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[s.name]; t != nil && t.sourceID == s.id && s.err == nil {
		for i, p := range t.partitions[:min(len(t.partitions), len(s.leaders))] {
			if p.leader != s.leaders[i] {
				p.leader, p.positioned = s.leaders[i], false
			}
		}
	}
}

// checkTopic creates or updates a topic's mirror, and records its state. It returns only the errors
// that are worth a retry in the next round.
func (m *Mirror) checkTopic(ctx context.Context, s sourceTopic) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	t := &topic{name: s.name, sourceID: s.id}
	positions := m.positions(s.name)
	d, err := m.admin.DescribeTopic(ctx, s.name)
	if errors.Is(err, pulsemq.ErrUnknownTopic) {
		if m.mode != modeRun {
			t.state = StateMissing
			m.replace(t)
			return nil
		}
		d, err = m.createTopic(ctx, s)
	}
	if err == nil {
		t.id, t.state = d.ID, stateOf(&d)
		if t.state == StateMirroring {
			err = m.updateTopic(ctx, s, &d)
		}
	}
	switch {
	case err != nil && !lasting(err):
		return err
	case err != nil:
		t.state, t.problem = StateStopped, err
	case t.state == StateSkipped:
		t.problem = errOrdinary
	}
	if t = m.replace(t); t.state == StateMirroring {
		m.updatePartitions(t, s, &d, positions)
	}
	return nil
}

func (m *Mirror) createTopic(ctx context.Context, s sourceTopic) (pulsemq.TopicDescription, error) {
	config, err := m.settingsFor(ctx, s)
	if err != nil {
		return pulsemq.TopicDescription{}, err
	}
	// updateTopic adds PulseMQ's own settings, and only where they differ from the destination's defaults.
	maps.DeleteFunc(config, func(key, _ string) bool {
		return copied(key) && !slices.Contains(core.KafkaSettingNames, key)
	})
	config[keyMirror] = "true"
	_, err = m.admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: s.name, Partitions: uint32(len(s.leaders)),
		Replicas: m.options.Replicas, Config: config})
	if err != nil && !errors.Is(err, pulsemq.ErrTopicExists) { // another mirror may have been first
		return pulsemq.TopicDescription{}, fmt.Errorf("cannot create the topic at the destination: %w", err)
	}
	return m.admin.DescribeTopic(ctx, s.name)
}

// settingsFor returns the settings that a topic's mirror should have now.
func (m *Mirror) settingsFor(ctx context.Context, s sourceTopic) (map[string]string, error) {
	source, err := m.source.settings(ctx, s.name)
	if err != nil {
		return nil, err
	}
	wanted := wantedSettings(source, &m.options)
	if s.id != (pulsemq.TopicID{}) {
		wanted[keySource] = s.id.String()
	}
	if target := wanted[keyDeadLetter]; target != "" {
		if _, err := m.admin.DescribeTopic(ctx, target); err != nil {
			delete(wanted, keyDeadLetter) // until that topic exists
		}
	}
	return wanted, nil
}

// updateTopic checks that a mirror belongs to the source topic, and gives it the source's new
// partitions and settings.
func (m *Mirror) updateTopic(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	if id := setting(d, keySource).Value; id != "" && id != s.id.String() {
		return permanent{fmt.Errorf("the destination mirrors the topic with ID %s, but the source's topic has ID %s, so it was recreated or --from names another cluster; to copy the topic again, delete it at the destination",
			id, s.id)}
	}
	if len(d.Partitions) < len(s.leaders) && m.mode != modeInspect {
		if err := m.addPartitions(ctx, d, len(s.leaders)); err != nil {
			return fmt.Errorf("cannot add partitions at the destination: %w", err)
		}
	}
	if m.mode != modeRun {
		return nil
	}
	// Copying continues with the old settings if the new ones cannot be read or applied.
	wanted, err := m.settingsFor(ctx, s)
	if changed := changedSettings(wanted, d); len(changed) > 0 {
		if _, err = m.admin.AlterTopic(ctx, s.name, pulsemq.TopicChange{Set: changed}); err == nil {
			m.options.Log.Info("changed a topic's settings", "topic", s.name, "settings", changed)
		}
	}
	if err != nil {
		m.warn("cannot copy a topic's settings", err, "topic", s.name)
	}
	return nil
}

// addPartitions raises a topic's partition count, and updates its description.
func (m *Mirror) addPartitions(ctx context.Context, d *pulsemq.TopicDescription, count int) error {
	change := pulsemq.TopicChange{Partitions: uint32(count)}
	if window := setting(d, "dedup.window.ms"); window.Source == pulsemq.ConfigSourceTopic {
		change.Set = map[string]string{window.Key: window.Value} // confirms the change, as was done at the source
	}
	_, failure := m.admin.AlterTopic(ctx, d.Name, change)
	now, err := m.admin.DescribeTopic(ctx, d.Name)
	if err != nil || len(now.Partitions) < count { // another mirror may have added them
		return cmp.Or(err, failure, errors.New("the new partitions are not visible yet"))
	}
	*d = now
	return nil
}

// replace stores a topic unless an equal one is known, and returns the stored one.
func (m *Mirror) replace(t *topic) *topic {
	m.mu.Lock()
	old := m.topics[t.name]
	if old != nil && old.id == t.id && old.sourceID == t.sourceID && old.state == t.state &&
		errorText(old.problem) == errorText(t.problem) {
		m.mu.Unlock()
		return old
	}
	if old != nil {
		old.state = StateStopped
	}
	m.topics[t.name] = t
	m.mu.Unlock()
	switch log := m.options.Log; {
	case m.mode != modeRun:
	case t.problem != nil:
		log.Error("cannot mirror a topic", "topic", t.name, "error", t.problem)
	case t.state == StatePromoted:
		log.Info("a topic has been promoted, so it is no longer mirrored", "topic", t.name)
	default:
		log.Info("mirroring a topic", "topic", t.name)
	}
	return t
}

// positions returns the positions of a topic's partitions.
func (m *Mirror) positions(name string) (positions []int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[name]; t != nil {
		for _, p := range t.partitions {
			positions = append(positions, p.next)
		}
	}
	return positions
}

// updatePartitions adds a topic's new partitions. before has the positions from before the topic was
// described. A destination with weak durability can fall behind them in a crash.
func (m *Mirror) updatePartitions(t *topic, s sourceTopic, d *pulsemq.TopicDescription, before []int64) {
	t.lossy.Store(setting(d, "cleanup.policy").Value != "delete" || setting(d, "message.ttl.ms").Value != "unlimited")
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := len(t.partitions); i < len(s.leaders); i++ {
		t.partitions = append(t.partitions,
			&partition{key: partitionKey{t.name, int32(i)}, topic: t, leader: s.leaders[i], watermark: -1})
	}
	for i, p := range t.partitions[:min(len(t.partitions), len(d.Partitions))] {
		switch described := &d.Partitions[i]; {
		case described.Err != nil && m.mode == modeInspect:
			p.err = described.Err
		case described.Err != nil:
		case !p.seen && !p.busy:
			p.start, p.next = described.LogStartOffset, described.HighWatermark
		case i < len(before) && described.HighWatermark < before[i]:
			p.positioned = false
		}
	}
}

// confirmMirror fails if a topic has been promoted or deleted. The broker protects such a topic from
// mirrored batches, but not from changes to its log start or its groups' offsets.
func (m *Mirror) confirmMirror(ctx context.Context, t *topic) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, t.name)
	if err == nil && (d.ID != t.id || stateOf(&d) != StateMirroring) {
		err = fmt.Errorf("topic %s is no longer a mirror", core.Quote(t.name))
	}
	if err != nil {
		t.stale.Store(true)
	}
	return err
}
