package mirror

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A site that has been active may have deleted old messages that the other site still has. A mirror only appends, so it
// can't fill that gap. After a failback, the other site's mirror would delete those messages too.
//
// Two sites rarely delete a message at the same moment, so a gap counts only if the source's retention keeps its
// messages, or if a group there has yet to read them. It isn't stored as a divergence, because it ends when the
// source deletes them.

// checkGap returns a permanent error if a mirror lacks old messages that its source still needs. It checks only the
// topics that take part in a switch between two sites.
func (m *Mirror) checkGap(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription) error {
	return m.findGap(ctx, s, d, false)
}

// findGap does that check. With advisory, it also finds the gaps that block no promotion.
func (m *Mirror) findGap(ctx context.Context, s sourceTopic, d *pulsemq.TopicDescription, advisory bool) error {
	var keys []partitionKey
	for i, p := range d.Partitions[:min(len(d.Partitions), len(s.leaders))] {
		if p.Err != nil || p.LogStartOffset > 0 {
			keys = append(keys, partitionKey{d.Name, int32(i)})
		}
	}
	if len(keys) == 0 {
		return nil
	}
	source, err := m.source.settings(ctx, d.Name)
	if m.mode == modeInspect && denied(err) {
		return nil // mirror status needs no permission for that, and shows what a running mirror has found
	}
	if r := roleIn(source, s.id, d.ID); err != nil || !r.returning && !r.demoted && !advisory || m.choseToKeepLess(d, source) {
		return err
	}
	starts, err := m.source.offsets(ctx, logStart, keys...)
	if err != nil {
		return err
	}
	maps.DeleteFunc(starts, func(key partitionKey, start int64) bool {
		p := &d.Partitions[key.number]
		return p.Err == nil && p.LogStartOffset <= start
	})
	keys = slices.DeleteFunc(keys, func(key partitionKey) bool { _, lacks := starts[key]; return !lacks })
	for _, key := range keys {
		if err := d.Partitions[key.number].Err; err != nil {
			return fmt.Errorf("cannot read the log start of partition %d: %w", key.number, err)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	// A source with --keep-history has more on purpose, and keeps that as a standby. It also keeps what an abandoned group
	// has not read, so only a group with consumers blocks a promotion.
	if source[keyKeepHistory] == "true" {
		return m.checkUnread(ctx, d, keys, starts, !advisory)
	}
	if err := m.checkRetained(ctx, d, source, keys, starts); err != nil {
		return err
	}
	return m.checkUnread(ctx, d, keys, starts, false)
}

// choseToKeepLess reports whether --config has given a topic a lower limit than its source has.
func (m *Mirror) choseToKeepLess(d *pulsemq.TopicDescription, source map[string]string) bool {
	wanted := wantedSettings(source)
	chosen := maps.Clone(wanted)
	for _, key := range ownSettings(d) {
		if _, has := wanted[key]; has {
			chosen[key] = setting(d, key).Value
		}
	}
	maps.Copy(chosen, m.options.Config)
	age, size := retentionOf(chosen)
	sourceAge, sourceSize := retentionOf(wanted)
	return age < sourceAge || size < sourceSize
}

// retentionOf returns the limits that apply to a topic with these settings. If they are invalid, it keeps everything.
func retentionOf(settings map[string]string) (time.Duration, core.Size) {
	c, errs := core.ParseTopicConfig(settings, new(core.Config).TopicDefaults())
	if len(errs) > 0 || c.Cleanup == core.CleanupCompact {
		return core.DurationUnlimited, core.SizeUnlimited
	}
	return c.EffectiveRetention(), c.RetentionBytes
}

// checkRetained fails if the source's retention keeps a message that the destination has deleted. starts has the
// source's log starts.
func (m *Mirror) checkRetained(ctx context.Context, d *pulsemq.TopicDescription, source map[string]string,
	keys []partitionKey, starts map[partitionKey]int64) error {
	age, size := retentionOf(wantedSettings(source))
	kept, err := m.firstKept(ctx, age, source[keyAges], keys)
	if err != nil {
		return err
	}
	for _, key := range keys {
		// A partition at the size limit has all that the limit promises. The size of a tiered one is unknown.
		p := &d.Partitions[key.number]
		full := size != core.SizeUnlimited && (p.SizeBytes >= uint64(size-size/8) || setting(d, keyTiered).Value == "true")
		if first := max(kept[key], starts[key]); first < p.LogStartOffset && !full {
			return gapError(key, first, p.LogStartOffset, "its retention keeps them", fmt.Sprintf(
				"back up the source's topic, and run pulsectl topic trim %s --partition %d --before %d there",
				core.Quote(key.topic), key.number, p.LogStartOffset))
		}
	}
	return nil
}

// firstKept returns the offset of each partition's oldest message at the source that is not about to expire. The margin
// covers the steps in which copied messages expire, and the mirror's lag.
func (m *Mirror) firstKept(ctx context.Context, retention time.Duration, ages string, keys []partitionKey) (map[partitionKey]int64, error) {
	if retention == core.DurationUnlimited {
		return nil, nil
	}
	margin := max(2*retention/ageSteps, time.Minute)
	cutoff := time.Now().Add(margin - retention)
	kept, err := m.source.offsets(ctx, bound{timestamp: proto.KafkaAppendTimeBase + max(cutoff.UnixMilli(), 0), optional: true}, keys...)
	state := core.MirrorState{SourceAges: ages}
	for key, offset := range kept {
		if offset < 0 { // every message is older
			offset = math.MaxInt64
		}
		copied := state.StoredBy(core.PartitionNumber(key.number), 0, func(at int64) bool { return at <= cutoff.UnixNano() })
		kept[key] = max(offset, int64(copied))
	}
	return kept, err
}

// checkUnread fails if a group at the source would next read a message that the destination has deleted. It ignores a
// group that the source's own retention has already passed.
func (m *Mirror) checkUnread(ctx context.Context, d *pulsemq.TopicDescription, keys []partitionKey, starts map[partitionKey]int64,
	onlyActive bool) error {
	groups, err := m.source.groups(ctx, m.options.Groups)
	if err != nil {
		return err
	}
	groups = slices.DeleteFunc(groups, func(g *sourceGroup) bool { return onlyActive && !g.hasMembers() })
	m.source.readCommits(ctx, groups, false, keys)
	for _, g := range groups {
		if g.err != nil {
			return fmt.Errorf("cannot read group %s at the source: %w", core.Quote(g.name), g.err)
		}
		for _, key := range keys {
			start := d.Partitions[key.number].LogStartOffset
			if c, committed := g.commits[key]; committed && starts[key] <= c.offset && c.offset < start {
				return gapError(key, c.offset, start, fmt.Sprintf("group %s has not read them", core.Quote(g.name)),
					"reset the group's offsets at the source")
			}
		}
	}
	return nil
}

func gapError(key partitionKey, first, next int64, why, giveUp string) error {
	return permanent{fmt.Errorf("partition %d lacks offsets %d to %d, but the source has them, and %s; to copy them, back up the topic here, and run pulsectl mirror demote --topic %s --discard --execute; to give them up, %s",
		key.number, first, next-1, why, core.Quote(key.topic), giveUp)}
}
