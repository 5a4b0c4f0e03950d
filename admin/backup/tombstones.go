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
// Each of these is a batch of its own, with the offset of the run's last gap, where a restore inserts it.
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
	err := readRecords(t.file(j.Dir, int(number)), p, note)
	if err == nil && p.Tombstones != nil {
		err = readRecords(t.tombstoneFile(j.Dir, number), p.Tombstones, note)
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
	w, err := newWriter(t.tombstoneFile(j.Dir, number), file)
	if err != nil {
		return err
	}
	p.Tombstones = file
	var superseded []int64
	err = readRecords(t.file(j.Dir, int(number)), p, func(r *proto.Record) error {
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

// missedTombstones returns a partition's missed tombstones as batches. Each has the offset of its gap.
func (j *Job) missedTombstones(t *Topic, number uint32, omitted omittedKeys) (batches []proto.Batch, _ error) {
	file := t.Partitions[number].Tombstones
	if file == nil {
		return nil, nil
	}
	var builder proto.BatchBuilder
	var gap int64
	flush := func() error {
		b, err := builder.Build()
		if err == nil {
			b.SetBaseOffset(gap)
			batches, builder = append(batches, b), proto.BatchBuilder{}
		}
		return err
	}
	err := readRecords(t.tombstoneFile(j.Dir, number), file, func(r *proto.Record) error {
		if omitted.omits(r) {
			return nil
		}
		if n := builder.Count(); n > 0 && (r.Offset != gap || n == batchRecords || builder.BytesWith(r) > batchBytes) {
			if err := flush(); err != nil {
				return err
			}
		}
		gap = r.Offset
		return builder.Append(r)
	})
	if err == nil && builder.Count() > 0 {
		err = flush()
	}
	return batches, err
}
