package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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

	refused map[string]error // see checkChoices; only the check that creates the topic uses it

	scheduled scheduledCopy // only the rounds use it
	copyAfter time.Time     // see delayCopying
	delayed   error         // the partitions' problem until then

	storingAges sync.Mutex // is held while the ages are changed, and guards agesDropped
	agesDropped bool

	// Mirror.mu guards the rest.
	state      State
	problem    error        // the reason for the state
	partitions []*partition // only in StateMirroring
	checked

	failure       error  // why the last check failed
	exposed       error  // it lacks a deny that it inherits at the source
	heldUp        error  // a stopped topic keeps the offsets of all groups from becoming safe
	ownScheduled  error  // see checkOwn
	unstored      string // a divergence that the destination doesn't have yet
	problemRounds int    // consecutive rounds with a problem

	copiedLate bool      // a backlog has been copied since the ages were read
	agesAfter  time.Time // when they may be read again

	// Only in StatePromoted.
	leaders           []leader // empty if the source doesn't list the topic
	lateWrites        error
	lateWritesChecked bool
}

// checked is the result of a topic's last successful check.
type checked struct {
	stored     stored
	skipped    error         // why some of the source's settings are not in effect
	gap        error         // see checkGap
	awaited    string        // a dead-letter topic that the destination doesn't have yet
	tombstones time.Duration // see tombstoneRetention

	releasedAt time.Time // when a promotion's release of groups was first seen

	role     role
	followed bool // the source has become a mirror of this promoted topic
}

// topicError is a failure to check one topic.
type topicError struct{ error }

func (e topicError) Unwrap() error { return e.error }

var errDeleted = errors.New("the source has no such topic, or does not let this user describe it")

// updateTopics reads the source's metadata, and checks the topics that have changed, or all if all is
// set. An error means that some topic may have partitions that are not running yet.
func (m *Mirror) updateTopics(ctx context.Context, all bool) error {
	request, cancel := m.request(ctx)
	sources, err := m.source.topics(request, &m.options)
	cancel()
	if err != nil {
		return err
	}
	m.activeHere = sync.OnceValue(func() []string { return m.newSurvey(ctx, nil).activeHere() })
	listed := map[string]bool{}
	for _, s := range sources {
		listed[s.name] = true
	}
	var failure error
	if vanished := m.dropUnlisted(listed); all || vanished {
		failure = m.findHidden(ctx)
	}
	if all && m.mode == modeRun {
		m.forgetDeleted(ctx, listed)
	}
	return cmp.Or(failure, inParallel(parallelMax, sources, func(s sourceTopic) error {
		err := s.err
		if err == nil && (all || m.changed(s)) {
			err = m.checkTopic(ctx, s)
		}
		if errors.Is(ctx.Err(), context.Canceled) { // the mirror is stopping, which is no problem of the topic
			return ctx.Err()
		}
		m.updateLeaders(s)
		if m.noteFailure(s.name, err); err != nil {
			return topicError{fmt.Errorf("topic %s: %w", core.Quote(s.name), err)}
		}
		return nil
	}))
}

// dropUnlisted handles the topics that the source no longer lists, and reports whether a mirror has
// just lost its source.
func (m *Mirror) dropUnlisted(listed map[string]bool) (vanished bool) {
	for _, t := range m.sortedTopics() {
		m.mu.Lock()
		switch {
		case listed[t.name] || t.problem == errDeleted:
		case t.state == StatePromoted:
			t.leaders = nil
		case t.state == StateMirroring:
			stopped := &topic{name: t.name, id: t.id, state: StateStopped, problem: errDeleted, checked: checked{stored: t.stored}}
			m.mu.Unlock()
			m.replace(stopped)
			vanished = true
			continue
		default:
			delete(m.topics, t.name)
		}
		m.mu.Unlock()
	}
	return vanished
}

// forgetDeleted drops the topics that neither cluster has anymore, along with their problems and metrics. After an
// error, the next check of all topics tries again.
func (m *Mirror) forgetDeleted(ctx context.Context, listed map[string]bool) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	unlisted := slices.DeleteFunc(m.sortedTopics(), func(t *topic) bool { return listed[t.name] })
	eachInParallel(parallelMax, unlisted, func(t *topic) {
		if _, err := m.admin.DescribeTopic(ctx, t.name); !errors.Is(err, pulsemq.ErrUnknownTopic) {
			return
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.topics, t.name)
		delete(m.standby.deadLetterTopics, t.name)
		m.compressed.Delete(t.name)
	})
}

// noteFailure records the result of a topic's check. After a failure, the next round checks it again.
func (m *Mirror) noteFailure(name string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch t := m.topics[name]; {
	case t != nil && t.state != StateUnreadable:
		t.failure = err
	case err != nil:
		m.topics[name] = &topic{name: name, state: StateUnreadable, problem: err}
	}
}

// changed reports whether a topic needs a check.
func (m *Mirror) changed(s sourceTopic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.topics[s.name]
	return t == nil || t.stale.Swap(false) || t.sourceID != s.id || t.problem == errDeleted || denied(t.problem) ||
		errors.Is(t.problem, errSourceNotPromoted) || errors.Is(t.problem, errBothDemoted) ||
		t.failure != nil || t.state == StateUnreadable || t.skipped != nil && !lasting(t.skipped) || t.gap != nil && !lasting(t.gap) ||
		m.topics[t.awaited] != nil && m.topics[t.awaited].exists() && m.topics[t.awaited].state == StateMirroring ||
		t.state == StateMirroring && len(t.partitions) < len(s.leaders)
}

func (m *Mirror) updateLeaders(s sourceTopic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.topics[s.name]; t != nil && t.sourceID == s.id && s.err == nil {
		if t.state == StatePromoted {
			t.leaders = s.leaders
		}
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
	m.listGroupsBefore(s.name)
	ctx, cancel := m.request(ctx)
	defer cancel()
	t := &topic{name: s.name, sourceID: s.id}
	positions := m.positions(s.name)
	d, err := m.admin.DescribeTopic(ctx, s.name)
	if errors.Is(err, pulsemq.ErrUnknownTopic) {
		if t.state = StateMissing; m.options.Topics.isInternal(s.name) {
			t.state = StateExcluded
		}
		if m.mode != modeRun || t.state == StateExcluded {
			m.replace(t)
			return nil
		}
		d, err = m.createTopic(ctx, t, len(s.leaders))
	}
	if err == nil {
		err = m.updateDescribed(ctx, t, s, &d)
	}
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case err != nil && !lasting(err):
		return err
	case err != nil:
		t.state, t.problem = StateStopped, err
	}
	if t = m.replace(t); t.state == StateMirroring {
		m.updatePartitions(t, s, &d, positions)
	}
	return nil
}

// listGroupsBefore lists the destination's groups before the check of a topic that is new or has failed. While a
// coordinator is offline, that can take as long as the check's own timeout.
func (m *Mirror) listGroupsBefore(name string) {
	m.mu.Lock()
	t := m.topics[name]
	needed := t == nil || t.state == StateUnreadable || t.failure != nil
	m.mu.Unlock()
	if needed && m.mode == modeRun {
		m.activeHere()
	}
}

// updateDescribed notes in t the state of a topic that the destination has, and updates it if it is a mirror.
func (m *Mirror) updateDescribed(ctx context.Context, t *topic, s sourceTopic, d *pulsemq.TopicDescription) error {
	if isRestoring(d) {
		t.state, t.problem = StateSkipped, errRestoring
		return nil
	}
	if t.id, t.stored = d.ID, storedIn(d); stateOf(d) == StateSkipped || isDemoted(d) {
		if isMirror, err := m.checkExisting(ctx, t, s, d); !isMirror {
			return err
		}
	}
	if t.state, t.stored = stateOf(d), storedIn(d); t.state != StateMirroring {
		return nil
	}
	return m.updateTopic(ctx, t, s, d)
}

func (m *Mirror) createTopic(ctx context.Context, t *topic, partitions int) (pulsemq.TopicDescription, error) {
	source, err := m.source.settings(ctx, t.name)
	if err != nil {
		return pulsemq.TopicDescription{}, err
	}
	spec := m.topicSpec(t, source, partitions)
	spec.Config[keyAges], spec.Config[keyHeldSelection] = core.SourceAgesPending, m.heldSelection()
	_, err = m.admin.CreateTopic(ctx, spec)
	if err != nil && !errors.Is(err, pulsemq.ErrTopicExists) { // another mirror may have been first
		return pulsemq.TopicDescription{}, fmt.Errorf("cannot create the topic at the destination: %w", err)
	}
	return m.admin.DescribeTopic(ctx, t.name)
}

// topicSpec describes a new mirror of a topic with the given settings.
func (m *Mirror) topicSpec(t *topic, source map[string]string, partitions int) pulsemq.TopicSpec {
	// Before the first message, updateTopic adds PulseMQ's own settings where they differ from the
	// destination's defaults, and raises the retention of a topic that keeps its history.
	config := m.settingsFor(t, source)
	maps.DeleteFunc(config, func(key, _ string) bool {
		return copied(key) && !slices.Contains(core.KafkaSettingNames, key) ||
			m.options.KeepHistory && slices.Contains(retentionKeys, key)
	})
	config[keyMirror] = "true"
	return pulsemq.TopicSpec{Name: t.name, Partitions: uint32(partitions), Replicas: m.options.Replicas, Config: config}
}

// updateTopic checks that a mirror belongs to the source topic, and gives it the source's new
// partitions and settings. It notes its findings in t, which no other goroutine has yet.
func (m *Mirror) updateTopic(ctx context.Context, t *topic, s sourceTopic, d *pulsemq.TopicDescription) error {
	if id := t.stored.sourceID; id != "" && id != s.id.String() {
		return permanent{fmt.Errorf("the destination mirrors the topic with ID %s, but the source's topic has ID %s, so it was recreated or --from names another cluster; the destination may have the only copy, so if the source was lost, run pulsectl mirror promote --force --topic %s; to copy the topic again, back it up, and then delete it at the destination",
			id, s.id, core.Quote(d.Name))}
	}
	if len(d.Partitions) < len(s.leaders) && m.mode != modeInspect {
		if err := m.addPartitions(ctx, d, len(s.leaders)); err != nil {
			return fmt.Errorf("cannot add partitions at the destination: %w", err)
		}
	}
	if err := m.checkChoices(ctx, t, d); err != nil {
		return fmt.Errorf("cannot check the settings of --config: %w", err)
	}
	if m.mode == modeRun {
		if err := cmp.Or(m.storeChoices(ctx, d, &t.stored, m.choices(t)), m.storeSelection(ctx, d), m.storeLagMax(ctx, d.Name, &t.stored)); err != nil {
			return fmt.Errorf("cannot store the mirror's flags with the topic: %w", err)
		}
	}
	t.tombstones = tombstoneRetention(settingsOf(d)) // in case the source's settings can't be read
	if t.gap = m.checkGap(ctx, s, d); errors.As(t.gap, &permanent{}) && m.mode == modeRun {
		m.warn("a topic can't be promoted", t.gap, "topic", s.name)
	}
	if m.mode == modeInspect && !m.planning {
		return nil
	}
	// Copying continues with the old settings if the new ones cannot be read or applied.
	if t.skipped = errors.Join(m.copySettings(ctx, t, d), t.refusals()); t.skipped != nil && m.mode == modeRun {
		m.warn("cannot copy a topic's settings", t.skipped, "topic", s.name)
	}
	if m.mode == modeRun {
		if err := m.holdBeforeCopying(ctx, t, d); err != nil {
			return fmt.Errorf("cannot keep the source's groups from running at the destination: %w", err)
		}
	}
	return nil
}

// addPartitions raises a topic's partition count, and updates its description.
func (m *Mirror) addPartitions(ctx context.Context, d *pulsemq.TopicDescription, count int) error {
	change := pulsemq.TopicChange{Partitions: uint32(count), AllowDataLoss: true} // confirmed at the source
	if window := setting(d, "dedup.window.ms"); window.Source == pulsemq.ConfigSourceTopic {
		change.Set = map[string]string{window.Key: window.Value} // release 0.9 and earlier need this confirmation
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
		// A divergence may have been stored since the topic was described. A running mirror forgets it
		// until the next check, so that it notices when an operator removes one.
		if m.mode != modeRun {
			t.stored.divergence = cmp.Or(t.stored.divergence, old.stored.divergence)
		}
		old.checked, old.unstored = t.checked, cmp.Or(old.unstored, t.unstored)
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
	case t.state == StateExcluded:
		log.Info("leaving out a topic whose name begins with __; to mirror it, name it with --topic", "topic", t.name)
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
			&partition{key: partitionKey{t.name, int32(i)}, topic: t, leader: s.leaders[i], watermark: -1,
				retryAt: t.copyAfter, err: t.delayed, progress: progress{caughtUp: t.stored.caughtUp}})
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

var errNoLongerMirror = errors.New("is no longer a mirror")

// confirmMirror fails if a topic has been promoted or deleted. The broker protects such a topic from
// mirrored batches, but not from changes to its log start or its groups' offsets. It also notices that
// another mirror has chosen to keep the topic's history. It returns the topic's partitions.
func (m *Mirror) confirmMirror(ctx context.Context, t *topic) ([]pulsemq.PartitionDescription, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, t.name)
	if err == nil && (d.ID != t.id || stateOf(&d) != StateMirroring || isDemoted(&d)) {
		err = fmt.Errorf("topic %s %w", core.Quote(t.name), errNoLongerMirror)
	}
	if err != nil {
		t.stale.Store(true)
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.stored.keepHistory, t.stored.held = m.options.KeepHistory || storedIn(&d).keepHistory, heldIn(&d)
	t.stored.heldSelection = setting(&d, keyHeldSelection).Value
	return d.Partitions, nil
}

// keepsHistory reports whether a topic keeps the messages that its source deletes.
func (m *Mirror) keepsHistory(t *topic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return t.stored.keepHistory
}
