package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A mirror takes over an existing topic if its log is a prefix of the source's. That is so if it has never had a
// message, or if it was demoted and the source is its promoted copy. The topic keeps the settings that are not copied.

var (
	errOrdinary          = permanent{errors.New("the destination already has an ordinary topic with this name")}
	errSourceNotPromoted = permanent{errors.New("the topic is demoted, and its copy at the source has not been promoted yet; " +
		"run pulsectl mirror promote there")}
	errBothDemoted  = permanent{errors.New("the topic is demoted at both sites")}
	errNotTakenOver = permanent{errors.New("the topic is demoted, and no mirror has continued it yet; start pulsectl mirror run")}
)

// isDemoted reports whether a topic is read-only, and no mirror has continued it yet.
func isDemoted(d *pulsemq.TopicDescription) bool { return isMirrorOf(settingsOf(d), d.ID) }

// isMirrorOf reports whether a topic with these settings is an unpromoted copy of the topic with an ID. A demoted
// topic has its own ID there.
func isMirrorOf(settings map[string]string, id pulsemq.TopicID) bool {
	return settings[keyMirror] == "true" && settings[keySource] == id.String()
}

// takeOver makes an ordinary or demoted topic a mirror of its source, and updates its description.
func (m *Mirror) takeOver(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	if !isDemoted(d) {
		if err := m.demoteUnused(ctx, s, d); err != nil || !isDemoted(d) {
			return err
		}
	}
	if err := m.holdBeforeTakeover(ctx, d); err != nil {
		return err
	}
	if err := m.raiseRetention(ctx, d); err != nil {
		return err
	}
	change := pulsemq.TopicChange{Set: map[string]string{keySource: "", keyAges: core.SourceAgesPending}, Unset: []string{keyProblem, keyDivergence}}
	if s.id != (pulsemq.TopicID{}) {
		change.Set[keySource] = s.id.String()
	}
	if err := m.alterAndDescribe(ctx, d, change); err != nil {
		return err
	}
	m.options.Log.Info("continuing an existing topic as a mirror", "topic", d.Name)
	return nil
}

// demoteUnused demotes an ordinary topic that had no messages. If a producer may have been first, it makes the topic
// writable again.
func (m *Mirror) demoteUnused(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	err := m.demote(ctx, d)
	if err == nil {
		if err = m.checkTakeover(ctx, s, d); err == nil {
			return nil
		} else if lasting(err) {
			err = m.explainOrdinary(ctx, s, d)
		}
	}
	ctx, cancel := m.request(context.WithoutCancel(ctx))
	defer cancel()
	now, failure := m.admin.DescribeTopic(ctx, d.Name)
	if failure == nil && isDemoted(&now) { // otherwise the demotion has failed, or another mirror has continued the topic
		failure = m.alterAndDescribe(ctx, d, pulsemq.TopicChange{Unset: []string{keyMirror, keySource}})
	}
	if failure != nil {
		return fmt.Errorf("the topic was not taken over, but may be read-only: %w; to make it writable, run pulsectl topic alter %s --unset %s --unset %s",
			failure, core.Quote(d.Name), keyMirror, keySource)
	}
	return err
}

// holdBeforeTakeover makes a demoted topic hold the selected groups. It fails while one of their consumers may be reading.
func (m *Mirror) holdBeforeTakeover(ctx context.Context, d *pulsemq.TopicDescription) error {
	if err := m.holdSelected(ctx, d); err != nil {
		return err
	}
	return m.awaitHeldConsumers(ctx, d)
}

// alterAndDescribe changes a topic, and updates its description.
func (m *Mirror) alterAndDescribe(ctx context.Context, d *pulsemq.TopicDescription, change pulsemq.TopicChange) error {
	if _, err := m.admin.AlterTopic(ctx, d.Name, change); err != nil {
		return err
	}
	now, err := m.admin.DescribeTopic(ctx, d.Name)
	if err == nil {
		*d = now
	}
	return err
}

// checkTakeover returns why a mirror can't take over an ordinary or demoted topic, or nil.
func (m *Mirror) checkTakeover(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	unused, err := m.isUnused(ctx, d)
	if err != nil {
		return err
	}
	if !isDemoted(d) && (!unused || m.options.Topics.isInternal(d.Name)) {
		return m.explainOrdinary(ctx, s, d)
	}
	source, err := m.source.settings(ctx, d.Name)
	switch {
	case err != nil:
		return err
	case isMirrorOf(source, d.ID) && isDemoted(d):
		return errSourceNotPromoted
	case isMirrorOf(source, d.ID):
		return m.explainOrdinary(ctx, s, d)
	case len(d.Partitions) > len(s.leaders):
		return permanent{fmt.Errorf("the topic has %d partitions here, but only %d at the source; add partitions there, or back up the topic and delete it here",
			len(d.Partitions), len(s.leaders))}
	case unused:
		return nil
	case isMirrorOf(source, s.id):
		return fmt.Errorf("%w; run pulsectl mirror promote --force --topic %s at the site that was active last, which has the newest messages",
			errBothDemoted, core.Quote(d.Name))
	case source[keySource] != d.ID.String():
		return mustDiscard(d.Name, "the source is not a promoted copy of this demoted topic")
	case source[keyPromoted] == "":
		err = m.checkLastMessages(ctx, s, d)
	default:
		ends, _ := splitPromoted(source[keyPromoted])
		err = checkPromotedOffsets(d, ends)
	}
	if err != nil {
		return err
	}
	return m.checkDeadLetters(ctx, s, d)
}

// explainOrdinary adds advice to errOrdinary. If the source is read-only, the destination is the active site, and its
// topic must stay as it is.
func (m *Mirror) explainOrdinary(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	source, _ := m.source.settings(ctx, d.Name) // after an error, the advice is the general one
	switch name := core.Quote(d.Name); {
	case isMirrorOf(source, d.ID):
		return fmt.Errorf("%w, and the source is its mirror; run this command at the other site", errOrdinary)
	case isMirrorOf(source, s.id):
		return fmt.Errorf("%w; the source's topic is demoted, and may have the only copy of its messages, so back it up, send the messages that you need here, and then run pulsectl mirror demote --topic %s --discard --execute at the source",
			errOrdinary, name)
	default:
		return fmt.Errorf("%w; if this site is to be the standby, run pulsectl mirror demote --topic %s, and otherwise exclude the topic with --exclude-topic, or back it up and delete it",
			errOrdinary, name)
	}
}

// isUnused reports whether a topic has never had a message, including a delayed one. It may have groups and cron schedules.
func (m *Mirror) isUnused(ctx context.Context, d *pulsemq.TopicDescription) (bool, error) {
	if slices.ContainsFunc(d.Partitions, func(p pulsemq.PartitionDescription) bool { return p.Err == nil && p.LogEndOffset > 0 }) {
		return false, nil
	}
	schedule, err := m.admin.DescribeTopic(ctx, proto.ScheduleTopic(d.Name))
	if err != nil && !errors.Is(err, pulsemq.ErrUnknownTopic) {
		return false, err
	}
	for _, p := range slices.Concat(d.Partitions, schedule.Partitions) {
		if p.Err != nil || p.LogEndOffset > 0 {
			return false, p.Err
		}
	}
	return true, nil
}

// checkPromotedOffsets fails if a demoted topic has messages that its copy lacked at the promotion.
func checkPromotedOffsets(d *pulsemq.TopicDescription, promoted string) error {
	ends := map[partitionKey]int64{}
	for i, p := range d.Partitions {
		if p.Err != nil {
			return p.Err
		}
		ends[partitionKey{d.Name, int32(i)}] = p.LogEndOffset
	}
	copied := &topic{name: d.Name, leaders: make([]leader, len(d.Partitions)), checked: checked{stored: stored{promoted: promoted}}}
	if _, err := copied.compareEnds(ends); err != nil {
		return mustDiscard(d.Name, "this topic may have messages that were not copied before the source was promoted")
	}
	return nil
}

func mustDiscard(topic, reason string) error {
	return permanent{fmt.Errorf("%s; it may have the only copy of some messages, so back up the topic, send the messages that you need to the source, and then run pulsectl mirror demote --topic %s --discard --execute",
		reason, core.Quote(topic))}
}

// checkExisting decides what happens to an ordinary or demoted topic. It sets the state of one that is not
// taken over, and reports whether the topic is now a mirror.
func (m *Mirror) checkExisting(ctx context.Context, t *topic, s sourceTopic, d *pulsemq.TopicDescription) (bool, error) {
	err := m.checkTakeover(ctx, s, d)
	if err == nil && m.mode == modeRun {
		if err = m.takeOver(ctx, s, d); err == nil {
			return true, nil
		}
	}
	if lasting(err) && m.wasContinued(ctx, d) {
		return true, nil
	}
	switch {
	case err != nil && !lasting(err):
		return false, err
	case isDemoted(d):
		t.state, t.problem = StateStopped, cmp.Or(err, error(errNotTakenOver))
	case err != nil:
		t.state, t.problem = StateSkipped, err
	default:
		t.id, t.state = pulsemq.TopicID{}, StateMissing
	}
	return false, nil
}

// wasContinued reports whether another process has taken over a topic since its settings were read, and then updates
// its description. The messages that were copied in the meantime would look like the topic's own.
func (m *Mirror) wasContinued(ctx context.Context, d *pulsemq.TopicDescription) bool {
	now, err := m.admin.DescribeTopic(ctx, d.Name)
	if err != nil || now.ID != d.ID || stateOf(&now) != StateMirroring || isDemoted(&now) {
		return false
	}
	*d = now
	return true
}
