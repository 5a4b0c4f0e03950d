package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	deadLetterKey = "dead.letter.topic"
	tieredKey     = "remote.storage.enable"
	sizeKey       = "max.message.bytes"
	pollTime      = 20 * time.Millisecond

	// scheduledHeadersBytes is room for the headers that a producer adds to a scheduled message.
	scheduledHeadersBytes = 1024
)

// lateKeys are the settings that take effect after the scheduled messages are restored. The retention limits must
// change together with the cleanup policy, or retention would delete a compacted topic's keys in between.
var lateKeys = []string{sizeKey, cleanupKey, tieredKey, "retention.ms", "retention.bytes"}

// Verify checks all backup files of the job's topics. It needs no client.
func (j *Job) Verify(ctx context.Context) (done []Summary, err error) {
	m, err := j.verified(ctx)
	if err != nil {
		return nil, err
	}
	topics := slices.Clone(m.Topics)
	m.plan()
	for _, t := range topics {
		m.warnOfMissingTargets(t)
		done = append(done, t.summary())
	}
	return done, nil
}

// verified verifies the backup and returns its manifest, reduced to the job's topics.
func (j *Job) verified(ctx context.Context) (*Manifest, error) {
	m, err := readManifest(j.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range j.Topics {
		if m.topic(name) == nil {
			return nil, fmt.Errorf("the backup in %s does not contain topic %q", j.Dir, name)
		}
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t *Topic) bool {
		return len(j.Topics) > 0 && !slices.Contains(j.Topics, t.Name)
	})
	pass := func(proto.Batch) error { return ctx.Err() }
	for _, t := range m.Topics {
		if err = t.decodeJobs(); err == nil && t.Scheduled.Run > 0 {
			err = readBatches(t.Scheduled.file(j.Dir, t.ID), &t.Scheduled.File, pass)
		}
		if err == nil && t.Archived.Run > 0 {
			err = readBatches(t.Archived.file(j.Dir, t.ID), &t.Archived.File, pass)
		}
		for i := 0; i < len(t.Partitions) && err == nil; i++ {
			err = readBatches(t.file(j.Dir, i), &t.Partitions[i], pass)
			if file := t.Partitions[i].Tombstones; err == nil && file != nil {
				err = readBatches(t.tombstoneFile(j.Dir, uint32(i)), file, pass)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	return m, nil
}

// Restore recreates the topics with their records and committed offsets. Before changing anything,
// it verifies the files and checks for conflicts. On error, it returns the topics that were
// completed.
func (j *Job) Restore(ctx context.Context) (done []Summary, err error) {
	m, err := j.verified(ctx)
	if err != nil {
		return nil, err
	}
	m.plan()
	topics := m.Topics
	exists, err := j.checkRoom(ctx, topics)
	var queues map[string]map[string]string
	if err == nil {
		queues, err = j.plannedQueueSettings(ctx, m, exists)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was restored: %w", err)
	}
	for i, t := range topics {
		if err := j.restoreQueueSettings(ctx, queues, topics[i:]); err != nil {
			return done, err
		}
		if err := j.restoreTopic(ctx, t); err != nil {
			return done, fmt.Errorf("topic %s was only partly restored (delete it before you retry): %w",
				t.Name, err)
		}
		s := t.summary()
		s.Copied = s.Records
		done = append(done, s)
	}
	return done, j.restoreQueueSettings(ctx, queues, nil)
}

// checkRoom looks for conflicts, and returns the names of the topics that will exist after the restore.
func (j *Job) checkRoom(ctx context.Context, topics []*Topic) (map[string]bool, error) {
	existing, topicsErr := within(ctx, j, j.Client.Admin().ListTopics)
	groups, groupsErr := within(ctx, j, j.listGroups)
	if err := cmp.Or(topicsErr, groupsErr); err != nil {
		return nil, err
	}
	there := map[string]bool{}
	for _, t := range existing {
		there[t.Name] = true
	}
	before := slices.Collect(maps.Keys(there))
	for _, t := range topics {
		if there[t.Name] {
			return nil, fmt.Errorf("topic %s already exists; delete it, or restore only the other topics", t.Name)
		}
		there[t.Name] = true
		if dead := t.Settings[deadLetterKey]; dead != "" && !there[dead] {
			return nil, fmt.Errorf("topic %s needs its dead-letter topic %s; restore or create that topic too",
				t.Name, dead)
		}
		if err := j.checkSettings(ctx, t, before); err != nil {
			return nil, err
		}
		for _, g := range t.Groups {
			if slices.ContainsFunc(groups, func(l pulsemq.GroupListing) bool {
				return l.Group == g.Name && l.Members > 0
			}) {
				return nil, fmt.Errorf("group %q has active consumers; stop them first", g.Name)
			}
			if g.Queue && slices.ContainsFunc(groups, func(l pulsemq.GroupListing) bool {
				return l.Group == g.Name && l.Kind != pulsemq.GroupQueue
			}) {
				return nil, fmt.Errorf("group %q is a queue group in the backup, but a consumer group in the cluster; delete it first", g.Name)
			}
		}
	}
	return there, nil
}

// checkSettings returns an error if the cluster would reject a topic, for example because it has no bucket
// or is at too low a feature level.
func (j *Job) checkSettings(ctx context.Context, t *Topic, existing []string) error {
	settings := t.restoredSettings()
	if !slices.Contains(existing, settings[deadLetterKey]) {
		delete(settings, deadLetterKey)
	}
	return j.createTopic(ctx, t, pulsemq.TopicSpec{Config: settings, ValidateOnly: true})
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

// restoredSettings returns a copy of the topic's settings. A restore assigns new offsets, so the topic is no
// longer a mirror of its source.
func (t *Topic) restoredSettings() map[string]string {
	settings := map[string]string{}
	maps.Copy(settings, t.Settings)
	maps.DeleteFunc(settings, func(key, _ string) bool { return core.IsMirrorSetting(key) })
	return settings
}

// loadingSettings returns the topic settings to use during a restore, so that records keep their
// timestamps and none is rejected or dropped.
func (t *Topic) loadingSettings() map[string]string {
	largest := max(batchBytes, min(t.Scheduled.File.UncompressedBytesMax+scheduledHeadersBytes, core.BatchBytesMax))
	for _, p := range t.Partitions {
		largest = max(largest, p.restoredBytesMax())
		if p.Tombstones != nil {
			largest = max(largest, p.Tombstones.UncompressedBytesMax)
		}
	}
	settings := map[string]string{"durability": "sync", "message.timestamp.type": "create",
		"retention.ms": "unlimited", "retention.bytes": "unlimited",
		cleanupKey: "delete", "message.timestamp.ahead.max.ms": "unlimited", sizeKey: strconv.Itoa(largest)}
	if t.hasAttributes() {
		settings["dedup.window.ms"] = "0"
	}
	if t.Settings["message.ttl.ms"] != "" {
		settings["message.ttl.ms"] = "unlimited"
	}
	if compacts(t.Settings) { // a tiered topic can't change its cleanup policy, and tiering may be the default
		settings[tieredKey] = "false"
	}
	if t.Settings["queue.groups"] != "" { // a group may be older than the list
		settings["queue.groups"] = ""
	}
	return settings
}

func (j *Job) restoreTopic(ctx context.Context, t *Topic) error {
	settings := t.restoredSettings()
	// Scheduled messages may also be older than the limits, so those take effect last.
	final, limits := pulsemq.TopicChange{Set: map[string]string{}}, pulsemq.TopicChange{Set: map[string]string{}}
	loading := t.loadingSettings()
	for key, value := range loading {
		change := &final
		if t.Scheduled.Run > 0 && slices.Contains(lateKeys, key) {
			change = &limits
		}
		if own, has := t.Settings[key]; has {
			change.Set[key] = own
		} else {
			change.Unset = append(change.Unset, key)
		}
		settings[key] = value
	}
	err := j.createTopic(ctx, t, pulsemq.TopicSpec{Config: settings})
	if err == nil && t.Archived.Run > 0 {
		err = j.reserveOffsets(ctx, t)
	}
	for i := 0; i < len(t.Partitions) && err == nil; i++ {
		err = j.restorePartition(ctx, t, uint32(i))
	}
	if err == nil && hasStates(t.Groups) {
		// On a mirror, the broker doesn't filter or expire jobs while their states are incomplete.
		final.Unset = append(final.Unset, proto.TopicConfigMirror)
		err = j.setMirror(ctx, t, true)
	}
	for i := 0; i < len(t.Groups) && err == nil; i++ {
		if err = j.restoreGroup(ctx, t.Name, t.Groups[i]); err == nil {
			err = j.restoreJobs(ctx, t, t.Groups[i])
		}
		if err == nil {
			err = j.restoreNegativeCommits(ctx, t, t.Groups[i])
		}
	}
	if err == nil && t.Archived.Run > 0 {
		err = j.restoreArchived(ctx, t)
	}
	if err == nil {
		err = j.alterTopic(ctx, t, final)
	}
	if err != nil || t.Scheduled.Run == 0 {
		return err
	}
	if err := j.restoreScheduled(ctx, t); err != nil { // late, because due messages are appended immediately
		return err
	}
	return j.alterTopic(ctx, t, limits)
}

// restorePartition restores a partition and translates committed offsets. Restored offsets have no gaps.
func (j *Job) restorePartition(ctx context.Context, t *Topic, number uint32) error {
	next := t.Archived.Jobs[number]
	moved := renumbering{{to: next}}
	states := restoredStates{left: t.Partitions[number].DeadLetters}
	omitted, err := j.omittedKeys(t, number)
	if err != nil {
		return err
	}
	tombstones, err := j.missedTombstones(t, number, omitted)
	if err != nil {
		return err
	}
	insertTombstones := func(before int64) (err error) {
		for ; err == nil && len(tombstones) > 0 && tombstones[0].BaseOffset() < before; tombstones = tombstones[1:] {
			gap := tombstones[0].BaseOffset()
			next, err = j.restoreBatch(ctx, t, number, tombstones[0], next)
			moved = append(moved, movedRange{Range{gap, gap}, next})
		}
		return err
	}
	err = readBatches(t.file(j.Dir, int(number)), &t.Partitions[number], func(b proto.Batch) error {
		err := insertTombstones(b.BaseOffset())
		if err != nil || t.Partitions[number].LeftOut.contain(b.BaseOffset()) {
			return err
		}
		to := next
		b, err = omitted.filter(b, func(from, count int64) {
			moved.add(from, to, count)
			states.add(from, to, count)
			to += count
		})
		if err != nil || b == nil {
			return err
		}
		next, err = j.restoreBatch(ctx, t, number, b, next)
		return err
	})
	if err == nil {
		err = insertTombstones(math.MaxInt64)
	}
	for _, g := range t.Groups {
		if offset, has := g.Committed[number]; has {
			t.warnOfSkipped(g.Name, number, offset)
			g.Committed[number] = moved.translate(offset)
		}
		if s := g.states[number]; s != nil {
			renumberJobs(s, moved.translate)
		}
	}
	if err != nil {
		return err
	}
	return j.restoreDeadLetters(ctx, t.Name, number, &states)
}

// restoreBatch stores a batch at an offset, and returns the offset after it.
func (j *Job) restoreBatch(ctx context.Context, t *Topic, number uint32, b proto.Batch, offset int64) (int64, error) {
	b.SetBaseOffset(0)
	recoded, err := t.Partitions[number].recode(b)
	if err != nil {
		return 0, err
	}
	if len(recoded) > core.BatchBytesMax {
		recoded = b
	}
	base, err := j.appendBatch(ctx, t.Name, number, recoded)
	if errors.Is(err, pulsemq.ErrBatchTooLarge) && len(b) < len(recoded) { // for this broker's memory
		base, err = j.appendBatch(ctx, t.Name, number, b)
	}
	if err == nil && base != offset {
		err = fmt.Errorf("partition %d received other messages during the restore; stop its producers", number)
	}
	j.Copied.Add(int64(b.Count()))
	return offset + int64(b.Count()), err
}

// appendBatch retries until a batch is stored. If that stores it twice, the returned offset reveals it.
func (j *Job) appendBatch(ctx context.Context, topic string, number uint32, b proto.Batch) (int64, error) {
	return retryWithin(ctx, j, func(ctx context.Context) (int64, error) {
		return j.Client.Admin().AppendBatch(ctx, topic, number, b)
	})
}

// anyOwner lets a restore replace an offset, whoever has owned its partition.
const anyOwner = math.MaxInt64 - 1

func (j *Job) restoreGroup(ctx context.Context, topic string, g Group) error {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	if g.Queue {
		// The topic exists, so this only adds the group. It waits until every partition knows the
		// queue group: an offset alone would not make retention wait for the group's jobs.
		_, err := j.Client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: g.Name, KeepTopic: true})
		if err != nil {
			return err
		}
	}
	for number, s := range g.states {
		g.Committed[number] = s.Start()
	}
	var offsets []pulsemq.GroupOffset
	for number, offset := range g.Committed {
		offsets = append(offsets, pulsemq.GroupOffset{Topic: topic, Partition: number, Committed: offset, OwnerEpoch: anyOwner})
	}
	return j.Client.Admin().ReplaceGroupOffsets(ctx, g.Name, offsets)
}

func (j *Job) restoreNegativeCommits(ctx context.Context, t *Topic, g Group) error {
	if len(g.Negative) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	var offsets []pulsemq.GroupOffset
	for number, offset := range g.Negative {
		offsets = append(offsets, pulsemq.GroupOffset{Topic: t.Name, Partition: number, Committed: -1, NegativeCommit: offset, OwnerEpoch: anyOwner})
	}
	return j.Client.Admin().ReplaceGroupOffsets(ctx, g.Name, offsets)
}
