package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A gap in a compacted partition's offsets may have been a tombstone for a key that the backup has. A run that
// finds a gap therefore writes a tombstone for each of the backup's keys that the source lacks (ADR 25).
// Each has the offset of the run's last gap. Its own offset is unknown, so a restore doesn't store it. It omits
// the key's earlier records instead, as the source's compaction has.
// The time since the last run can't replace the comparison, because delete.retention.ms may have been lower since.

const cleanupKey = "cleanup.policy"

// keyPassesMax limits how often a run follows a compacted partition's growing end.
const keyPassesMax = 8

func compacts(settings map[string]string) bool {
	return strings.Contains(settings[cleanupKey], "compact")
}

func (t *Topic) tombstoneFile(dir string, partition uint32) string {
	return filepath.Join(dir, t.ID, fmt.Sprintf("%d.tombstones", partition))
}

// cleanupSettings returns the effective settings that control compaction.
func cleanupSettings(d *pulsemq.TopicDescription) map[string]string {
	settings := map[string]string{}
	for _, c := range d.Config {
		if c.Key == cleanupKey || c.Key == "delete.retention.ms" {
			settings[c.Key] = c.Value
		}
	}
	return settings
}

// mayMissTombstones reports whether the source may have removed a tombstone since a partition's first record
// was copied. The resumed argument is set if an earlier run has copied that record.
func mayMissTombstones(d *pulsemq.TopicDescription, earlier *Topic, resumed bool, began time.Time) bool {
	settings := cleanupSettings(d)
	config, _ := core.ParseTopicConfig(settings, core.TopicConfig{}) // an unknown retention counts as 0
	return (compacts(settings) || compacts(earlier.Settings)) && (resumed || time.Since(began) >= config.TombstoneRetention)
}

type keyHash [16]byte

func hashKey(key []byte) keyHash {
	sum := sha256.Sum256(key)
	return keyHash(sum[:])
}

// liveKeys returns the offset of each key's last record in the backup, if that is a value from before a gap.
func (j *Job) liveKeys(t *Topic, number uint32, gap int64) (map[keyHash]int64, error) {
	keys, p := map[keyHash]int64{}, &t.Partitions[number]
	note := func(r *proto.Record) error {
		switch key := hashKey(r.Key); {
		case r.Key == nil, r.Offset < keys[key]:
		case r.Value == nil, r.Offset > gap:
			delete(keys, key)
		default:
			keys[key] = r.Offset
		}
		return nil
	}
	err := readRecords(j.files(), t.file(j.Dir, int(number)), p, note)
	if err == nil && p.Tombstones != nil {
		err = readRecords(j.files(), t.tombstoneFile(j.Dir, number), p.Tombstones, note)
	}
	return keys, err
}

// dropExisting removes the keys that the source still has. Compaction may remove a key's record during a pass,
// in favor of one after the end of that pass, so it repeats until a pass has found no gap.
func (j *Job) dropExisting(ctx context.Context, p partitionName, keys map[keyHash]int64) error {
	for pass, next := 0, int64(0); pass < keyPassesMax && len(keys) > 0; pass++ {
		from, count := next, int64(0)
		err := j.consume(ctx, p, from, false, func(_, _ int64) {}, func(r *pulsemq.Record) error {
			if next, count = r.Offset+1, count+1; r.Key != nil {
				delete(keys, hashKey(r.Key))
			}
			return nil
		})
		if err != nil || pass > 0 && count == next-from {
			return err
		}
	}
	return nil
}

// addMissedTombstones writes tombstones for the keys that the source has deleted at or before a gap.
func (j *Job) addMissedTombstones(ctx context.Context, t *Topic, number uint32, gap int64, archive *archiveCopy) error {
	keys, err := j.liveKeys(t, number, gap)
	if err != nil {
		return err
	}
	err = j.dropExisting(ctx, partitionName{t.Name, number}, keys)
	if errors.Is(err, pulsemq.ErrCorruptRecord) { // the backup may have the only copy of the missing keys
		t.warn("a restore may bring back deleted keys, because partition %d has corrupt messages", number)
		return nil
	}
	if err != nil || len(keys) == 0 {
		return err
	}
	p, file := &t.Partitions[number], new(Partition)
	if p.Tombstones != nil {
		*file = *p.Tombstones // the manifest still refers to the original
	}
	w, err := newWriter(j.files(), t.tombstoneFile(j.Dir, number), file)
	if err != nil {
		return err
	}
	p.Tombstones = file
	var superseded []int64
	err = readRecords(j.files(), t.file(j.Dir, int(number)), p, func(r *proto.Record) error {
		last, deleted := keys[hashKey(r.Key)]
		if !deleted || r.Key == nil {
			return nil
		}
		if superseded = append(superseded, r.Offset); r.Offset != last {
			return nil
		}
		return w.add(&pulsemq.Record{Offset: gap, Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key}, false)
	})
	if err = errors.Join(err, w.close()); err != nil || archive == nil {
		return err
	}
	return archive.addSuperseded(ctx, number, superseded)
}

// deletedKeys has the offset of each key's last missed tombstone in a partition.
type deletedKeys map[keyHash]int64

func (j *Job) deletedKeys(t *Topic, number uint32) (deletedKeys, error) {
	file, deleted := t.Partitions[number].Tombstones, deletedKeys{}
	if file == nil {
		return nil, nil
	}
	return deleted, readRecords(j.files(), t.tombstoneFile(j.Dir, number), file, func(r *proto.Record) error {
		deleted[hashKey(r.Key)] = r.Offset
		return nil
	})
}

// omits reports whether a missed tombstone has deleted a record.
func (d deletedKeys) omits(r *proto.Record) bool {
	if len(d) == 0 || r.Key == nil {
		return false
	}
	last, found := d[hashKey(r.Key)]
	return found && r.Offset <= last
}
