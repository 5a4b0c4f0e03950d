package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"

	"github.com/pulsemq/pulsemq/admin/restoring"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Only a mirror topic accepts messages with their offsets, so a topic is a mirror while it is restored. It then
// rejects producers and holds all groups. This file has all that a restore knows about a mirror's settings.

// stage is how far a restore has got with a topic. The topic's settings record it, so that a restore can resume.
type stage uint8

const (
	stageAbsent stage = iota
	// stageLoading is a mirror that is getting its messages and groups.
	stageLoading
	// stageScheduling is a writable topic that is getting its scheduled messages, which a mirror would reject.
	stageScheduling
	// stageRestored is a complete topic of a restore that has not ended yet.
	stageRestored
	// stageUnrelated is any other topic, including one whose restore has ended.
	stageUnrelated
)

// fingerprint identifies a copy of a topic. It changes with each backup run, and is the ID of no real topic, so
// pulsectl mirror leaves the restored topic alone.
func (t *Topic) fingerprint() string {
	identity, _ := json.Marshal([]any{t.ID, t.Time, t.Partitions})
	sum := sha256.Sum256(identity)
	return hex.EncodeToString(sum[:len(core.TopicID{})])
}

// stageSettings returns the settings that record a stage.
func (t *Topic) stageSettings(s stage) map[string]string {
	settings := map[string]string{}
	if s == stageLoading {
		settings[proto.TopicConfigMirror] = "true"
		settings[proto.TopicConfigMirrorHeldSelection] = core.FormatHeldSelection(nil, nil)
	}
	if s <= stageScheduling {
		settings[proto.TopicConfigMirrorProblem] = restoring.Problem
	}
	if s <= stageRestored {
		settings[proto.TopicConfigMirrorSourceID] = t.fingerprint()
	}
	return settings
}

// stageOf returns the stage of an existing topic.
func (t *Topic) stageOf(d *pulsemq.TopicDescription) stage {
	settings := ownSettings(d)
	maps.DeleteFunc(settings, func(key, _ string) bool { return !core.IsMirrorSetting(key) })
	for s := stageLoading; s < stageUnrelated; s++ {
		if maps.Equal(settings, t.stageSettings(s)) {
			return s
		}
	}
	return stageUnrelated
}

// withoutMirrorState returns a copy of a backup's settings. A restored topic is not a mirror of its former source.
func withoutMirrorState(settings map[string]string) map[string]string {
	kept := map[string]string{}
	for key, value := range settings {
		if !core.IsMirrorSetting(key) {
			kept[key] = value
		}
	}
	return kept
}

// mirrorBatches stores consecutive batches at their offsets. Repeating them is safe.
func (j *Job) mirrorBatches(ctx context.Context, d *pulsemq.TopicDescription, number uint32, batches []proto.Batch) error {
	for len(batches) > 0 {
		_, err := retryWithin(ctx, j, func(ctx context.Context) (any, error) {
			stored, err := j.Client.Admin().MirrorBatches(ctx, d.Name, d.ID, number, batches)
			for _, b := range batches[:stored] {
				j.Copied.Add(int64(b.Count()))
			}
			if batches = batches[stored:]; stored > 0 && pulsemq.Retriable(err) { // the timeout starts over
				return nil, nil
			}
			return nil, err
		})
		if errors.Is(err, pulsemq.ErrBatchTooLarge) && !batches[0].HasAttributes() { // for this broker's memory
			if smaller, _ := compress(batches[0], proto.CodecZstd); smaller != nil && len(smaller) < len(batches[0]) {
				batches[0], err = smaller, nil
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
