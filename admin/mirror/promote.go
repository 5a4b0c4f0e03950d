package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// PromoteOptions configures a promotion.
type PromoteOptions struct {
	// Quiet is how long the source's topics must have received no messages.
	Quiet time.Duration
	// Wait is how long the promotion waits for its conditions.
	Wait time.Duration
	// IgnoreActiveGroups does not wait for the groups to stop at the source.
	IgnoreActiveGroups bool
	// Waiting is called with the obstacles after each attempt that finds some.
	Waiting func([]Obstacle)
}

// Promotion is the result of a promotion, or the plan for one.
type Promotion struct {
	Executed bool `json:"executed"`
	// Topics lists the mirrors that are promoted, as they were before.
	Topics          []TopicStatus `json:"topics"`
	AlreadyPromoted []string      `json:"already_promoted"`
	// NotMirrored lists the source's selected topics that have no mirror.
	NotMirrored []string      `json:"not_mirrored"`
	Groups      []GroupResult `json:"groups"`
	Obstacles   []Obstacle    `json:"waiting_for"`
}

// ErrNoMirrors is returned if no selected topic is or was a mirror.
var ErrNoMirrors = errors.New("the destination has no mirror topic that is selected; start pulsectl mirror run first, or check --topic")

// promotion describes the current state of the selected topics.
func (m *Mirror) promotion() (*Promotion, error) {
	p := &Promotion{Topics: []TopicStatus{}, AlreadyPromoted: []string{}, NotMirrored: []string{},
		Groups: []GroupResult{}, Obstacles: []Obstacle{}}
	topics, _ := m.Status()
	for _, t := range topics {
		switch t.State {
		case StateMirroring, StateStopped:
			p.Topics = append(p.Topics, t)
		case StatePromoted:
			p.AlreadyPromoted = append(p.AlreadyPromoted, t.Topic)
		default:
			p.NotMirrored = append(p.NotMirrored, t.Topic)
		}
	}
	if len(p.Topics)+len(p.AlreadyPromoted) == 0 {
		return nil, ErrNoMirrors
	}
	return p, nil
}

// blocker returns an error if waiting can't make the topics equal to their sources.
func (m *Mirror) blocker(p *Promotion) error {
	const remedy = "Nothing was promoted. Leave the topic out with --exclude-topic, or promote it as it is with --force"
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range p.Topics {
		switch t, name := m.topics[s.Topic], core.Quote(s.Topic); {
		case s.State == StateStopped:
			return fmt.Errorf("topic %s cannot catch up with its source: %s. %s", name, s.Problem, remedy)
		case t.divergence() != "":
			return fmt.Errorf("topic %s may differ from its source: %s. Nothing was promoted. Accept the difference with pulsectl topic alter %[1]s --unset %[3]s, or back up the topic and then delete it here to copy it again",
				name, t.divergence(), keyDivergence)
		case lasting(t.skipped):
			return fmt.Errorf("topic %s: %s. %s", name, errorText(t.skipped), remedy)
		case lasting(t.gap):
			return fmt.Errorf("topic %s: %s. %s", name, errorText(t.gap), remedy)
		}
	}
	if err := m.hidden.err(); err != nil && len(p.Topics) > 0 {
		return fmt.Errorf("%w. Nothing was promoted", err)
	}
	if t := m.uncopied(p); t != nil {
		return fmt.Errorf("topic %s has not been copied: %s. Nothing was promoted", core.Quote(t.name),
			cmp.Or(errorText(t.problem), "copy it with pulsectl mirror run, or exclude it with --exclude-topic"))
	}
	return nil
}

// Plan returns what Promote would do and wait for. It watches the source for one interval.
func (m *Mirror) Plan(ctx context.Context, o PromoteOptions) (*Promotion, error) {
	m.planning = true
	if err := m.observe(ctx); err != nil {
		return nil, err
	}
	watch := &quietWatch{}
	if _, _, err := m.findObstacles(ctx, o, watch, false); err != nil {
		return nil, err
	}
	core.Sleep(ctx, m.options.Interval)
	c, obstacles, err := m.findObstacles(ctx, o, watch, false)
	if err != nil {
		return nil, err
	}
	p, err := m.promotion()
	if err != nil {
		return nil, err
	}
	for _, g := range c.groups {
		if n := len(m.mirroredCommits(g, c)) + len(m.negativeCommits(g, c)); n > 0 {
			p.Groups = append(p.Groups, GroupResult{Group: g.name, Partitions: n})
		}
	}
	p.sortGroups()
	p.Obstacles = append(p.Obstacles, obstacles...)
	return p, m.blocker(p)
}

func (p *Promotion) sortGroups() {
	slices.SortFunc(p.Groups, func(a, b GroupResult) int { return strings.Compare(a.Group, b.Group) })
}

// Promote waits until the source is idle and completely copied, copies the groups' offsets, and makes
// the mirrors ordinary topics. It copies the remaining messages itself, so Run need not be running.
// If it returns both a promotion and an error, some topics may have been promoted.
func (m *Mirror) Promote(ctx context.Context, o PromoteOptions) (*Promotion, error) {
	m.mode = modePromote
	if err := m.findTopics(ctx); err != nil {
		return nil, err
	}
	defer m.goroutines.Wait()
	copying, stop := context.WithCancel(ctx)
	defer stop()
	watch := &quietWatch{period: o.Quiet}
	p, c, err := m.awaitCutover(copying, o, watch)
	if err != nil || len(p.Topics) == 0 {
		return p, err
	}
	stop()
	if err := m.startGroups(ctx, p.Topics, m.stoppedAtSource(c), o.Wait); err != nil {
		return nil, fmt.Errorf("cannot prepare the groups that lack an offset: %w; nothing was promoted, so run the command again", err)
	}
	if err := m.confirmCutover(ctx, o, watch, p); err != nil {
		return nil, err
	}
	if err := p.execute(ctx, m); err != nil {
		return p, err
	}
	// A producer that was paused for longer than the quiet period may have resumed just now.
	marks, err := m.readWatermarks(ctx)
	if err != nil {
		return p, fmt.Errorf("the topics were promoted, but the final check for late messages failed: %w", err)
	}
	for key, mark := range marks {
		copied := c.watermarks[key]
		if mark > copied { // a running mirror may have copied more since the last check
			d, err := within(ctx, m, func(ctx context.Context) (pulsemq.TopicDescription, error) {
				return m.admin.DescribeTopic(ctx, key.topic)
			})
			if err != nil {
				return p, fmt.Errorf("the topics were promoted, but the source has late messages, which pulsectl mirror status lists: %w", err)
			}
			if ends := strings.Split(storedIn(&d).promoted, ","); len(ends) == len(d.Partitions) && int(key.number) < len(ends) {
				copied = max(copied, number(ends[key.number]))
			}
		}
		if mark > copied {
			return p, fmt.Errorf("the topics were promoted, but topic %s partition %d has received messages at the source since then (offsets %d to %d); stop its producer, and send those messages again (except delayed messages and cron runs that were copied: cancel those at the source)",
				core.Quote(key.topic), key.number, copied, mark-1)
		}
	}
	return p, nil
}

// awaitCutover copies until there are no obstacles and the groups' offsets are written.
func (m *Mirror) awaitCutover(ctx context.Context, o PromoteOptions, watch *quietWatch) (*Promotion, *checkpoint, error) {
	for deadline := time.Now().Add(o.Wait); ; core.Sleep(ctx, m.options.Interval) {
		m.assign(ctx)
		c, obstacles, failure := m.findObstacles(ctx, o, watch, false)
		if failure == nil && len(obstacles) == 0 {
			m.storeAges(ctx)
			usersErr := m.copyUsersLast(ctx)
			if lasting(usersErr) {
				return nil, nil, fmt.Errorf("%w. Nothing was promoted", usersErr)
			}
			// The source's settings may have changed during the wait, or a running mirror may have
			// stored a divergence. That check takes time, so the source is then read once more.
			if failure = cmp.Or(usersErr, m.updateTopics(ctx, true)); failure == nil {
				c, obstacles, failure = m.findObstacles(ctx, o, watch, true)
			}
		}
		p, err := m.promotion()
		if err == nil {
			err = m.blocker(p)
		}
		switch {
		case ctx.Err() != nil:
			return nil, nil, fmt.Errorf("%w; nothing was promoted", ctx.Err())
		case err != nil:
			return nil, nil, err
		case len(p.Topics) == 0:
			return p, c, nil
		case failure == nil && len(obstacles) == 0:
			var groups []GroupResult
			if groups, failure = m.copyOffsets(ctx, c, true); failure == nil {
				p.Groups = append(p.Groups, groups...)
				p.sortGroups()
				return p, c, nil
			}
		}
		if failure != nil {
			obstacles = append(obstacles, Obstacle{Reason: ReasonError, Text: errorText(failure)})
		}
		o.Waiting(obstacles)
		if time.Now().After(deadline) {
			return nil, nil, fmt.Errorf("gave up after %v (--wait), and nothing was promoted: %s", o.Wait, obstacles[0].Text)
		}
	}
}

// confirmCutover fails if the source has changed since awaitCutover, and then holds the released groups again.
func (m *Mirror) confirmCutover(ctx context.Context, o PromoteOptions, watch *quietWatch, p *Promotion) error {
	_, obstacles, err := m.findObstacles(ctx, o, watch, true)
	// The partitions have stopped copying, so they may look unchecked. A new message is also a ReasonWrites.
	obstacles = slices.DeleteFunc(obstacles, func(o Obstacle) bool { return o.Reason == ReasonLag })
	if err == nil && len(obstacles) == 0 {
		return nil
	}
	if err == nil {
		err = errors.New(obstacles[0].Text)
	}
	var topics []string
	for _, t := range p.Topics {
		topics = append(topics, t.Topic)
	}
	return errors.Join(fmt.Errorf("the last check of the source failed: %w; nothing was promoted, so run the command again", err),
		m.holdAgain(ctx, topics))
}

// Force makes the selected mirrors ordinary topics as they are, or only lists them unless execute is
// set. It resets their provisional offsets. It does not contact the source, which may be nil. wait limits the
// wait for consumers that lack an offset (start.go).
func (m *Mirror) Force(ctx context.Context, execute bool, wait time.Duration) (*Promotion, error) {
	if err := m.addOrphans(ctx); err != nil {
		return nil, err
	}
	p, err := m.promotion()
	if err != nil {
		return nil, err
	}
	for i, t := range p.Topics {
		stored := m.topics[t.Topic].stored
		p.Topics[i] = TopicStatus{Topic: t.Topic, State: StateMirroring, Lag: -1, Partitions: []PartitionStatus{},
			Problem: cmp.Or(stored.divergence, strings.TrimPrefix(stored.problem, stoppedPrefix))}
	}
	if execute && len(p.Topics) > 0 {
		// Held consumers start as soon as their topic is promoted. If this fails, the next call reports it.
		_ = m.resetProvisional(ctx, p, true)
		if err := m.startGroups(ctx, p.Topics, nil, wait); err != nil && ctx.Err() == nil { // a failover must not depend on it
			m.options.Log.Warn("cannot prepare the groups that lack an offset; start their consumers before the producers", "error", err)
		}
		if err := p.execute(ctx, m); err != nil {
			return p, err
		}
	}
	// A running mirror has stopped changing the offsets by now.
	err = m.resetProvisional(ctx, p, execute)
	if p.Executed = execute && len(p.Topics)+len(p.Groups) > 0; err != nil {
		return p, fmt.Errorf("cannot check all groups for provisional offsets: %w; run the command again before you start their consumers", err)
	}
	return p, nil
}

// execute makes the topics writable.
func (p *Promotion) execute(ctx context.Context, m *Mirror) error {
	err := inParallel(parallelMax, p.Topics, func(t TopicStatus) error {
		if err := m.makeWritable(ctx, t.Topic); err != nil {
			return fmt.Errorf("cannot promote topic %s: %w; other topics may have been promoted, so run the command again",
				core.Quote(t.Topic), err)
		}
		return nil
	})
	p.Executed = err == nil
	return err
}

// makeWritable promotes one topic. It replaces the mirror's state with the partitions' ends.
// The topic remembers --keep-history, because it may become a standby again.
func (m *Mirror) makeWritable(ctx context.Context, topic string) error {
	copied := m.recordCopied(ctx, topic)
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, topic)
	if err != nil || stateOf(&d) != StateMirroring { // another promotion may have been first
		return err
	}
	change := pulsemq.TopicChange{Set: map[string]string{keyMirror: "false"}}
	if ages := promotedAges(&d); ages != "" {
		change.Set[keyAges] = ages
	}
	for _, key := range []string{keyAges, keyProblem, keyDivergence, keyCaughtUp, keyHeld, keyHeldSelection, keyReleased, keyLagMax} {
		if setting(&d, key).Source == pulsemq.ConfigSourceTopic && change.Set[key] == "" {
			change.Unset = append(change.Unset, key)
		}
	}
	stored := storedIn(&d)
	if stored.hasChoices && !stored.keepHistory {
		change.Unset = append(change.Unset, keyKeepHistory)
	}
	// Only a --config that prevents compaction lasts too. Any other could undo a later change, such as a longer retention.
	if stored.keepHistory && slices.Contains(stored.own, keyPolicy) && !compacts(setting(&d, keyPolicy).Value) {
		change.Set[keyOwnSettings] = keyPolicy
	} else if setting(&d, keyOwnSettings).Source == pulsemq.ConfigSourceTopic {
		change.Unset = append(change.Unset, keyOwnSettings)
	}
	change.Set[keyPromoted] = promotedOffsets(&d) + copied
	_, err = m.admin.AlterTopic(ctx, topic, change)
	return err
}
