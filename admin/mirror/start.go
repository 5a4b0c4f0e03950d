package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Many Kafka consumers commit nothing in a partition until they get a message from it. One that starts at the latest
// message would skip whatever is sent between a promotion and its own start. No broker knows where a consumer starts,
// and committing the partition's end for one that starts at the earliest message would skip its backlog.
//
// A promotion therefore commits an offset only in an empty partition, where both starts are equal. If a group
// lacks any other offset, its waiting consumers are started while the topic is still read-only.

const keyReleased = proto.TopicConfigMirrorReleasedGroups

const (
	// startWaitMax is how long a promotion waits for consumers. The destination doesn't show whether any are waiting.
	startWaitMax = 20 * time.Second
	// startQuietPeriod is how long a group's assignment must not change. Its other consumers retry their joins within
	// that time, and each looks up where it starts.
	startQuietPeriod = 5 * time.Second
	// releaseMax is how long a release may last before a mirror assumes that its promotion has crashed.
	releaseMax = 3 * startWaitMax
)

// startGroups makes sure that the waiting consumers miss no message that is sent after the promotion. A topic's readers
// are the consumer groups that have committed in it (see subscriptions.go), or that a demotion has stopped. stopped has
// those of the source by topic. A held group without any commit may read any topic. The broker lists such a group once
// one of its consumers has tried to join.
func (m *Mirror) startGroups(ctx context.Context, topics []TopicStatus, stopped map[string][]string, wait time.Duration) error {
	described, names := make([]*pulsemq.TopicDescription, len(topics)), make([]string, len(topics))
	for i, t := range topics {
		described[i], names[i] = &pulsemq.TopicDescription{Name: t.Topic}, t.Topic
	}
	if err := m.describeAll(ctx, described); err != nil {
		return err
	}
	readers, released := map[string]map[string][]uint32{}, map[string][]string{}
	addReader := func(group string, d *pulsemq.TopicDescription) {
		if readers[group] == nil {
			readers[group] = map[string][]uint32{}
		}
		readers[group][d.Name] = nil
		for number := range d.Partitions {
			readers[group][d.Name] = append(readers[group][d.Name], uint32(number))
		}
	}
	for _, d := range described {
		for _, group := range stopped[d.Name] {
			addReader(group, d)
		}
	}
	listing, cancel := m.request(ctx)
	defer cancel()
	err := m.eachOwnGroup(listing, func(g pulsemq.GroupListing) error {
		if g.Kind == pulsemq.GroupQueue {
			return nil
		}
		offsets, err := m.admin.GroupOffsetsIn(listing, g.Group, "")
		for _, d := range described {
			committed := slices.ContainsFunc(offsets, func(o pulsemq.GroupOffset) bool { return o.Topic == d.Name })
			if committed || isDemoted(d) && slices.Contains(heldIn(d), g.Group) {
				addReader(g.Group, d)
			}
		}
		for _, d := range described {
			if err == nil && len(offsets) == 0 && readers[g.Group] == nil && holdsNow(d, g.Group) {
				released[d.Name] = append(released[d.Name], g.Group)
			}
		}
		return err
	})
	return errors.Join(err, m.startReaders(ctx, names, readers, released, wait))
}

// stoppedAtSource returns the consumer groups that the source's demotion has stopped, by topic.
func (m *Mirror) stoppedAtSource(c *checkpoint) map[string][]string {
	leftOut, stopped := map[string]bool{}, map[string][]string{}
	for _, g := range c.groups {
		leftOut[g.name] = g.queue
	}
	for _, t := range m.mirroringTopics() {
		stopped[t.name] = slices.DeleteFunc(slices.Clone(m.roleOf(t.name).drained), func(group string) bool {
			return leftOut[group] || !m.options.Groups.Has(group)
		})
	}
	return stopped
}

// startReaders commits the readers' empty partitions, and adds those that still lack an offset to released, which has
// groups by topic. It adds them to all the given topics, because any topic that a consumer subscribes to can reject its
// join. It then lets the groups in released start, and waits for them.
func (m *Mirror) startReaders(ctx context.Context, topics []string, readers map[string]map[string][]uint32,
	released map[string][]string, wait time.Duration) error {
	var mu sync.Mutex
	err := inParallel(parallelGroupsMax, slices.Collect(maps.Keys(readers)), func(group string) (err error) {
		lacking := false
		for range copyAttemptsMax { // a running mirror may be writing the same offsets
			if lacking, err = m.commitEmptyPartitions(ctx, group, readers[group]); !errors.Is(err, pulsemq.ErrStaleEpoch) {
				break
			}
		}
		if !lacking {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, topic := range topics { // known readers come first, because the setting may have no room for all groups
			released[topic] = slices.Insert(released[topic], 0, group)
		}
		return nil
	})
	if err != nil {
		return err
	}
	groups := slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(released))...))))
	if len(groups) == 0 {
		return nil
	}
	err = inParallel(parallelMax, slices.Collect(maps.Keys(released)), func(topic string) error {
		ctx, cancel := m.request(ctx)
		defer cancel()
		text, _ := core.FormatHeldGroups(released[topic])
		_, err := m.admin.AlterTopic(ctx, topic, pulsemq.TopicChange{Set: map[string]string{keyReleased: text}})
		return err
	})
	if err == nil {
		m.options.Log.Info("waiting for the consumers of groups that lack an offset", "groups", groups)
		groups, err = m.awaitConsumers(ctx, groups, min(wait, startWaitMax)), ctx.Err()
	}
	if err != nil {
		return errors.Join(err, m.holdAgain(ctx, slices.Collect(maps.Keys(released))))
	}
	for _, group := range groups {
		m.options.Log.Warn("a group lacks an offset and has not started; if it starts at the latest message, start its consumers before the producers",
			"group", group)
	}
	return ctx.Err()
}

// commitEmptyPartitions gives a group an offset in each empty partition where it has none. It reports whether the
// group still lacks one.
func (m *Mirror) commitEmptyPartitions(ctx context.Context, group string, partitions map[string][]uint32) (lacking bool, _ error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	offsets, err := m.admin.ReadGroupOffsets(ctx, group, partitions)
	var changes []pulsemq.GroupOffset
	unread := map[string][]uint32{}
	for _, o := range offsets {
		switch {
		case o.Committed >= 0 || o.NegativeCommit < -1:
		case o.LogStartOffset < o.HighWatermark:
			lacking, unread[o.Topic] = true, append(unread[o.Topic], o.Partition)
		case o.NegativeCommit == -1 && o.Metadata != subscribedMark: // that commit stays, but gives no position
			lacking = true
		default:
			o.Committed, o.NegativeCommit, o.Metadata = o.LogStartOffset, 0, ""
			changes = append(changes, o)
		}
	}
	if len(changes) > 0 {
		err = m.replaceOffsets(ctx, group, changes)
	}
	if err != nil && !errors.Is(err, pulsemq.ErrGroupNotEmpty) { // a group that is in use has already started
		return false, fmt.Errorf("group %s: %w", core.Quote(group), err)
	}
	for topic, numbers := range unread {
		m.options.Log.Warn("a group has no offset in partitions with messages; if it starts at the latest message, it skips any that it hadn't reached, so check them, and reset the group with pulsectl group seek if it needs them",
			"group", group, "topic", topic, "partitions", numbers)
	}
	return lacking, nil
}

// awaitConsumers waits until each group has partitions, and its assignment no longer changes. It returns the groups
// that haven't got that far when the wait ends.
func (m *Mirror) awaitConsumers(ctx context.Context, groups []string, wait time.Duration) (absent []string) {
	type assignment struct{ members, partitions int }
	last, changed := map[string]assignment{}, map[string]time.Time{}
	for deadline := time.Now().Add(wait); ; core.Sleep(ctx, m.options.Interval) {
		absent = nil
		for _, group := range groups {
			// After an error, the group counts as absent, and is described again.
			d, _ := within(ctx, m, func(ctx context.Context) (pulsemq.GroupDescription, error) { return m.admin.DescribeGroup(ctx, group) })
			now := assignment{members: len(d.Members)}
			for _, member := range d.Members {
				now.partitions += len(member.Partitions)
			}
			if now != last[group] {
				last[group], changed[group] = now, time.Now()
			}
			if now.partitions == 0 || time.Since(changed[group]) < startQuietPeriod {
				absent = append(absent, group)
			}
		}
		if len(absent) == 0 || time.Now().After(deadline) || ctx.Err() != nil {
			return absent
		}
	}
}

// holdAgain ends the release of an interrupted promotion. If the switch is then canceled, a running mirror copies new
// messages before it notices that, and the released groups would process them at both sites.
func (m *Mirror) holdAgain(ctx context.Context, topics []string) error {
	ctx, cancel := m.request(context.WithoutCancel(ctx))
	defer cancel()
	return inParallel(parallelMax, topics, func(topic string) error {
		_, err := m.admin.AlterTopic(ctx, topic, pulsemq.TopicChange{Unset: []string{keyReleased}})
		return err
	})
}

// watchDemotion has a topic checked in this round if its source's demotion has begun or ended. The mirror calls it while
// a held group has consumers, because a promotion may have released that group and crashed.
func (m *Mirror) watchDemotion(ctx context.Context, t *topic) {
	source, err := within(ctx, m, func(ctx context.Context) (map[string]string, error) { return m.source.settings(ctx, t.name) })
	if err == nil && isMirrorOf(source, t.sourceID) != m.roleOf(t.name).demoted { // the next round tries again after an error
		t.stale.Store(true)
	}
}

// endRelease holds the released groups again after a promotion that crashed. While the source is demoted, they get no
// new messages. If it has not been demoted, only the time shows that the promotion is over.
func (m *Mirror) endRelease(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	if setting(d, keyReleased).Value == "" || t.role.demoted || t.skipped != nil {
		return nil
	}
	if last := m.copying(t); last != nil && !last.role.demoted {
		if t.releasedAt = cmp.Or(last.releasedAt, time.Now()); time.Since(t.releasedAt) < releaseMax {
			return nil
		}
	}
	t.releasedAt = time.Time{}
	return m.alterAndDescribe(ctx, d, pulsemq.TopicChange{Unset: []string{keyReleased}})
}

// delayCopying keeps a starting mirror from copying while a held group still has partitions of the topic, as it does after an
// interrupted promotion. One of the next rounds removes its consumers, but they keep fetching until a heartbeat fails.
func (m *Mirror) delayCopying(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	if m.copying(t) != nil {
		return nil
	}
	readers, err := m.heldReaders(ctx, d)
	wait, reader := time.Duration(0), ""
	for name, group := range readers {
		for _, member := range group.Members {
			wait, reader = max(wait, member.SessionTimeout+heldRoundsMax*m.options.Interval), name
		}
	}
	if wait > 0 {
		t.copyAfter = time.Now().Add(wait)
		t.delayed = delayError(t.copyAfter, reader)
		m.options.Log.Info("waiting for a held group's consumers to stop before copying a topic", "topic", t.name, "group", reader, "wait", wait)
	}
	return err
}
