package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// copySettings gives a mirror the source's settings, and notes in t what it has found. It returns why
// some settings were skipped. A plan only asks whether the destination would accept them.
func (m *Mirror) copySettings(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	source, err := m.source.settings(ctx, t.name)
	if err != nil {
		return err
	}
	t.tombstones = tombstoneRetention(source)
	t.role = roleIn(source, t.sourceID, d.ID)
	m.warnOfCompression(t.name, source["compression.type"])
	m.noteDeadLetterTopic(source[keyDeadLetter])
	if m.mode != modeRun && !t.stored.hasChoices {
		return nil // a difference may come from the flags of mirror run
	}
	wanted, current := m.settingsFor(t, source), settingsOf(d)
	dropUnknownDefaults(wanted, current)
	// A planned switch also lowers the limit, or the failback would bring back the standby's higher one.
	if !t.role.demoted && m.options.Config[keyAhead] == "" && limitOf(keyAhead, wanted[keyAhead]) <= limitOf(keyAhead, current[keyAhead]) {
		delete(wanted, keyAhead) // the destination already accepts whatever the source does
	}
	var skipped error
	if target := wanted[keyDeadLetter]; target != "" && target != current[keyDeadLetter] {
		if _, err := m.admin.DescribeTopic(ctx, target); errors.Is(err, pulsemq.ErrUnknownTopic) {
			delete(wanted, keyDeadLetter)
			t.awaited = target
			skipped = skippedSetting(keyDeadLetter, target, permanent{errors.New("the destination has no such topic")})
		}
	}
	changes := func() map[string]string {
		return changedSettings(keepEnough(wanted, source, current, t.stored, m.choices(t)), d)
	}
	if err = m.alterSettings(ctx, t.name, changes(), m.planning); !lasting(err) {
		return errors.Join(skipped, err)
	}
	// One rejected setting must not hold back the others.
	changed := changes()
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		if err := m.alterSettings(ctx, t.name, map[string]string{key: changed[key]}, true); lasting(err) {
			delete(wanted, key)
			skipped = errors.Join(skipped, skippedSetting(key, changed[key], err))
		}
	}
	if policy := changed[keyPolicy]; policy != "" && wanted[keyPolicy] == "" && !compacts(policy) && t.stored.divergence == "" {
		t.unstored = "compaction may have removed messages that the source keeps, because cleanup.policy could not follow the source's"
	}
	return errors.Join(skipped, m.alterSettings(ctx, t.name, changes(), m.planning))
}

// compresses reports whether a compression.type makes Kafka's brokers compress batches.
func compresses(codec string) bool {
	return codec != "" && codec != "producer" && codec != "uncompressed"
}

// warnOfCompression logs once that a topic may need more space than at the source.
func (m *Mirror) warnOfCompression(topic, codec string) {
	if !compresses(codec) {
		return
	}
	if _, warned := m.compressed.LoadOrStore(topic, true); !warned {
		m.options.Log.Warn("PulseMQ ignores the topic's compression.type and stores batches as they are sent; turn on compression in its producers",
			"topic", topic, "compression.type", codec)
	}
}

func skippedSetting(key, value string, cause error) error {
	return fmt.Errorf("cannot copy the setting %s=%s: %w; fix that, or choose a value with mirror run --config %[1]s=VALUE", key, value, cause)
}

// dropUnknownDefaults removes the wanted settings that an older destination doesn't know, if they have their
// defaults. Any other value is reported as skipped.
func dropUnknownDefaults(wanted, current map[string]string) {
	for _, s := range new(core.Config).TopicDefaults().List(nil) {
		if _, known := current[s.Name]; !known && wanted[s.Name] == s.Value {
			delete(wanted, s.Name)
		}
	}
}

// settingsFor returns the source's settings and this run's, except those that are the topic's own.
func (m *Mirror) settingsFor(t *topic, source map[string]string) map[string]string {
	wanted := wantedSettings(source)
	for _, key := range t.stored.own {
		delete(wanted, key)
	}
	maps.Copy(wanted, m.choices(t))
	if t.sourceID != (pulsemq.TopicID{}) {
		wanted[keySource] = t.sourceID.String()
	}
	return wanted
}

// keepEnough returns the wanted settings with a retention that deletes nothing that the source keeps
// and, with --keep-history, nothing that the mirror has kept so far. Retention settings that the
// operator has chosen stay as they are.
func keepEnough(wanted, source, current map[string]string, s stored, chosen map[string]string) map[string]string {
	wanted = maps.Clone(wanted)
	policy, has := wanted[keyPolicy]
	if !has {
		policy = current[keyPolicy]
	}
	compactOnly := core.CleanupCompact.String()
	for _, key := range retentionKeys {
		_, isChosen := chosen[key]
		switch {
		case isChosen || slices.Contains(s.own, key):
		case wantedSettings(source)[keyPolicy] == compactOnly && policy != compactOnly: // the source ignores its retention
			wanted[key] = "unlimited"
		case s.keepHistory && limitOf(key, wanted[key]) <= limitOf(key, current[key]):
			delete(wanted, key)
		}
	}
	return wanted
}

// limitOf returns the value of keyAhead or one of retentionKeys as a number, or 0 if it is invalid.
func limitOf(key, value string) int64 {
	c, _ := core.ParseTopicConfig(map[string]string{key: value}, core.TopicConfig{})
	return max(int64(c.RetentionTime), int64(c.RetentionBytes), int64(c.TimestampAheadMax))
}

func (m *Mirror) alterSettings(ctx context.Context, topic string, set map[string]string, validateOnly bool) error {
	if len(set) == 0 {
		return nil
	}
	// Any loss was confirmed at the source, or has passed checkChoices.
	_, err := m.admin.AlterTopic(ctx, topic, pulsemq.TopicChange{Set: set, AllowDataLoss: true, ValidateOnly: validateOnly})
	if err == nil && !validateOnly {
		m.options.Log.Info("changed a topic's settings", "topic", topic, "settings", set)
	}
	return err
}
