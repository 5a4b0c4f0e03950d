package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	deadLetterKey = proto.TopicConfigDeadLetterTopic
	dedupKey      = proto.TopicConfigDedupWindowMs
	pollTime      = 20 * time.Millisecond

	// scheduledHeadersBytes is room for the headers that a producer adds to a scheduled message.
	scheduledHeadersBytes = 1024
)

// Restore recreates the topics with their records, offsets and groups, or resumes an interrupted restore of the same
// backup. Before changing anything, it verifies the checksums and checks for conflicts. On error, it returns the
// topics that were completed.
func (j *Job) Restore(ctx context.Context) (done []Summary, err error) {
	m, err := j.selected()
	if err != nil {
		return nil, err
	}
	for _, t := range m.Topics {
		if err := j.checkFiles(ctx, t); err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	m.plan()
	exists, err := j.checkRoom(ctx, m.Topics)
	var queues map[string]map[string]string
	if err == nil {
		queues, err = j.plannedQueueSettings(ctx, m, exists)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was restored: %w", err)
	}
	for i, t := range m.Topics {
		if err := j.restoreQueueSettings(ctx, queues, m.Topics[i:]); err != nil {
			return done, err
		}
		if err := j.restoreTopic(ctx, t); err != nil {
			return done, fmt.Errorf("topic %s was only partly restored (run the restore again to continue): %w", t.Name, err)
		}
		s := t.summary()
		s.Copied = t.restored
		done = append(done, s)
	}
	if err := j.restoreQueueSettings(ctx, queues, nil); err != nil {
		return done, err
	}
	for _, t := range m.Topics {
		if err := j.enterStage(ctx, t, stageUnrelated); err != nil {
			return done, fmt.Errorf("all topics were restored, but topic %s and those after it still have a setting from the restore, which has no effect: %w",
				t.Name, err)
		}
	}
	return done, nil
}

func (j *Job) restoreTopic(ctx context.Context, t *Topic) error {
	if t.stage == stageRestored {
		t.warn("an interrupted restore had already completed it")
		return nil
	}
	if t.stage == stageAbsent {
		if err := j.createTopic(ctx, t, pulsemq.TopicSpec{Config: t.settingsAt(stageLoading)}); err != nil {
			return err
		}
		t.stage = stageLoading
	}
	if err := j.restorePartitions(ctx, t); err != nil {
		return err
	}
	for _, g := range t.Groups {
		if err := j.restoreGroup(ctx, t, g); err != nil {
			return fmt.Errorf("group %q: %w", g.Name, err)
		}
	}
	if err := j.restoreArchived(ctx, t); err != nil {
		return err
	}
	if t.Scheduled.Run > 0 {
		if err := j.enterStage(ctx, t, stageScheduling); err != nil {
			return err
		}
		if err := j.restoreScheduled(ctx, t); err != nil {
			return err
		}
	}
	return j.enterStage(ctx, t, stageRestored)
}

// restorePartitions stores a topic's messages. The broker remembers the ID of each message that it gets while
// deduplication is on, so that is turned on only after the messages whose IDs the source has forgotten.
func (j *Job) restorePartitions(ctx context.Context, t *Topic) error {
	d, err := within(ctx, j, func(ctx context.Context) (pulsemq.TopicDescription, error) {
		return j.Client.Admin().AwaitLeaders(ctx, t.Name)
	})
	if err != nil {
		return err
	}
	store := func(p *restoredPartition, from, to int64) error {
		from = max(from, d.Partitions[p.number].HighWatermark)
		before := j.Copied.Load()
		err := p.copyRange(ctx, from, to, func(batches []proto.Batch) error { return j.mirrorBatches(ctx, &d, p.number, batches) })
		t.restored += j.Copied.Load() - before
		if err == nil && to == p.Next {
			err = j.finishPartition(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", p.number, err)
		}
		return nil
	}
	var recent []*restoredPartition
	for number := range uint32(len(t.Partitions)) {
		p, err := j.restoredPartition(t, number)
		if err == nil {
			err = store(p, 0, t.rememberedFrom(number, p.now))
		}
		if err != nil {
			return err
		}
		if p.read < p.Next {
			recent = append(recent, p)
		}
	}
	if len(recent) > 0 {
		window := strconv.FormatInt(t.messageConfig().DedupWindow.Milliseconds(), 10)
		err = j.alterTopic(ctx, t, pulsemq.TopicChange{Set: map[string]string{dedupKey: window}})
	}
	for i := 0; i < len(recent) && err == nil; i++ {
		err = store(recent[i], recent[i].read, recent[i].Next)
	}
	return err
}

// finishPartition sets the log start and the states of dead letters, once all messages are stored.
func (j *Job) finishPartition(ctx context.Context, p *restoredPartition) error {
	if start := p.logStart(); start > 0 {
		if _, err := within(ctx, j, func(ctx context.Context) (int64, error) {
			return j.Client.Admin().DeleteRecords(ctx, p.topic.Name, p.number, start)
		}); err != nil {
			return err
		}
	}
	p.fitGroups()
	return j.restoreDeadLetters(ctx, p)
}

// settingsAt returns a topic's settings during a stage. Until it is complete, they keep the broker from rejecting
// or deleting any message, because messages can be older than the settings.
func (t *Topic) settingsAt(s stage) map[string]string {
	settings := withoutMirrorState(t.Settings)
	maps.Copy(settings, t.stageSettings(s))
	if s >= stageRestored {
		return settings
	}
	// The retention limits change together with the cleanup policy, or they would delete a compacted topic's keys.
	settings[cleanupKey] = "delete"
	settings[proto.TopicConfigRetentionMs] = "unlimited"
	settings[proto.TopicConfigRetentionBytes] = "unlimited"
	if compacts(t.Settings) { // a tiered topic can't change its cleanup policy, and tiering may be the default
		settings[proto.TopicConfigRemoteStorageEnable] = "false"
	}
	if s == stageScheduling {
		largest := min(t.Scheduled.File.UncompressedBytesMax+scheduledHeadersBytes, core.BatchBytesMax)
		settings[proto.TopicConfigMaxMessageBytes] = strconv.Itoa(max(batchBytes, largest))
		return settings
	}
	settings[proto.TopicConfigDurability] = "sync"
	settings[proto.TopicConfigMessageTtlMs] = "unlimited"
	settings[proto.TopicConfigCompressionValidate] = "false"
	settings[dedupKey] = "0"
	return settings
}

// enterStage changes a topic's settings to those of a later stage, in one step.
func (j *Job) enterStage(ctx context.Context, t *Topic, s stage) error {
	before, after := t.settingsAt(t.stage), t.settingsAt(s)
	change := pulsemq.TopicChange{Set: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, kept := after[key]; !kept {
			change.Unset = append(change.Unset, key)
		}
	}
	for key, value := range after {
		// restorePartitions may have changed the deduplication window.
		if old, had := before[key]; !had || old != value || key == dedupKey && t.stage == stageLoading {
			change.Set[key] = value
		}
	}
	t.stage = s
	return j.alterTopic(ctx, t, change)
}

// createTopic sends a spec with the topic's name and partition count.
func (j *Job) createTopic(ctx context.Context, t *Topic, spec pulsemq.TopicSpec) error {
	spec.Name, spec.Partitions = t.Name, uint32(len(t.Partitions))
	_, err := within(ctx, j, func(ctx context.Context) (any, error) {
		return j.Client.Admin().CreateTopic(ctx, spec)
	})
	return err
}

func (j *Job) alterTopic(ctx context.Context, t *Topic, change pulsemq.TopicChange) error {
	change.AllowDataLoss = true // the messages had these settings when they were backed up
	_, err := within(ctx, j, func(ctx context.Context) (any, error) {
		return j.Client.Admin().AlterTopic(ctx, t.Name, change)
	})
	return err
}
